/**
 * The text of `dekuper-apt`, which installs system packages quietly. It is a shell script, because an image may lack Python.
 *
 * The torch image of a local market or a lab is trimmed: it has no apt sources, and its dpkg discards headers and static
 * libraries. Debian also ships the headers of Python and torch separately, and `torch.compile` needs them beside a compiler.
 */
export const APT_SCRIPT = `#!/bin/sh
fail() { echo "dekuper-apt: $1" >&2; exit 1; }
has() { dpkg-query -W -f '\${Status}' "$1" 2>/dev/null | grep -q 'ok installed'; }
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
  echo "deb [target=Packages] $mirror $VERSION_CODENAME main" >/etc/apt/sources.list
fi
rm -f /etc/dpkg/dpkg.cfg.d/99mmdebstrap
mkdir -p /var/cache/apt/archives/partial /var/log/apt /usr/share/man/man1
echo "Installing$missing with apt..." >&2
log=$(mktemp)
(seconds=0; while sleep 1; do [ $((seconds += 1)) -lt 60 ] || { seconds=0; echo "Still installing: $(tail -n 1 "$log" | cut -c -60)" >&2; }; done) &
export DEBIAN_FRONTEND=noninteractive
{ apt-get update || cp "$log" "$log.update"; apt-get install -y --no-install-recommends -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-unsafe-io "$@"; } </dev/null >"$log" 2>&1
code=$?
kill $! && sleep 1
apt-get clean
[ ! -e "$log.update" ] || log=$log.update
[ $code = 0 ] || tail -n 30 "$log" >&2
exit $code
`;
