/**
 * The text of `dekuper-apt`, which installs system packages quietly. It is a shell script, because an image may lack Python.
 * In place of a package, it accepts a file such as `libGL.so.1` or `bin/ffmpeg`, and tries the name that Debian's conventions
 * give its package. Only then does it ask apt-file, whose index takes 50 MB and is stale on some mirrors.
 *
 * The torch image of a local market or a lab is trimmed: it has no apt sources, and its dpkg discards headers and static
 * libraries. Debian also ships the headers of Python and torch separately, and `torch.compile` needs them beside a compiler.
 */
export const APT_SCRIPT = `#!/bin/sh
fail() { echo "dekuper-apt: $1" >&2; exit 1; }
is_file() { case $1 in bin/* | lib*.so | lib*.so.*) ;; *) false ;; esac; }
has() {
  if is_file "$1"; then [ -e "/usr/$1" ] || [ -e "/usr/s$1" ] || dpkg-query -S "*/$1" >/dev/null 2>&1
  else dpkg-query -W -f '\${Status}' "$1" 2>/dev/null | grep -q 'ok installed'; fi
}
get() { apt-get install -y --no-install-recommends -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-unsafe-io "$@"; }
owner() {
  apt-file search "$1" | awk -F ': ' -v file="\${1#bin/}" -v folder="^(/usr)?/(s?bin|lib|lib/$(uname -m)-linux-gnu)/" \\
    'sub(folder, "", $2) && $2 == file { print length($1), $1 }' | sort -n | sed 's/.* //; q'
}
get_file() {
  usual=$(echo "\${1#bin/}" | tr A-Z_ a-z- | sed -E 's/([0-9])[.]so[.]/\\1-/; s/[.]so[.]//; s/[.]so$/-dev/')
  get -o APT::Cmd::Pattern-Only=true "$usual" && has "$1" && return
  get apt-file && apt-get update
  package=$(owner "$1")
  [ -n "$package" ] || { echo "E: Found no package with $1. Give --apt the package's name."; return 100; }
  get "$package"
}
get_all() {
  for name; do
    shift
    if is_file "$name"; then has "$name" || get_file "$name" || return; else set -- "$@" "$name"; fi
  done
  get "$@"
}
command -v apt-get >/dev/null || fail "this image has no apt."
case " $* " in *" g++ "* | *" gcc "* | *" build-essential "*)
  if has python3; then set -- "$@" python3-dev; fi
  if has python3-torch; then set -- "$@" libtorch-dev pybind11-dev; fi
esac
missing=
for name; do has "$name" || missing="$missing $name"; done
[ -n "$missing" ] || exit 0
[ "$(id -u)" = 0 ] || fail "apt needs root, but this image runs as user $(id -u)."
if [ -z "$(apt-get indextargets --no-release-info)" ]; then
  mirror=\${DEBIAN_MIRROR:-$(cat "\${0%/*}/../mirror")}
  [ -n "$mirror" ] || fail "this image has no apt sources. Name a mirror with --env DEBIAN_MIRROR=URL."
  . /etc/os-release
  echo "deb [target=Packages,Contents-deb] $mirror $VERSION_CODENAME main" >/etc/apt/sources.list
fi
rm -f /etc/dpkg/dpkg.cfg.d/99mmdebstrap
mkdir -p /var/cache/apt/archives/partial /var/log/apt /usr/share/man/man1
echo "Installing$missing with apt..." >&2
log=$(mktemp)
(seconds=0; while sleep 1; do [ $((seconds += 1)) -lt 60 ] || { seconds=0; echo "Still installing: $(tail -n 1 "$log" | cut -c -60)" >&2; }; done) &
export DEBIAN_FRONTEND=noninteractive
{ apt-get update || cp "$log" "$log.update"; get_all "$@"; } </dev/null >"$log" 2>&1
code=$?
kill $! && sleep 1
apt-get clean
[ ! -e "$log.update" ] || log=$log.update
[ $code = 0 ] || tail -n 30 "$log" >&2
exit $code
`;
