import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { freePort } from "../devnet/market/src/ports.ts";
import { Program } from "../test/kit/program.ts";

/** An sshd, and the words that reach it. */
export interface OpenSsh extends AsyncDisposable {
  readonly ssh: readonly string[];
  readonly host: string;
}

/** Installing Debian's package would start a service on all addresses, so it is only unpacked. */
const UNPACK = `apt-get download -qq openssh-server libwrap0 2>/dev/null; for file in *.deb; do dpkg -x "$file" .; done
  for key in host user; do ssh-keygen -q -t ed25519 -N "" -f $key; done
  printf 'root:x:0:0::/:/bin/sh\\nsshd:x:65534:65534::/:/bin/false\\n' > passwd`;
const SERVE = `mount --bind passwd /etc/passwd; mount -t tmpfs run /run; mkdir -m 755 /run/sshd
  if [ -d usr/lib/openssh ]; then mount --bind usr/lib/openssh /usr/lib/openssh; fi
  LD_LIBRARY_PATH=$(echo "$PWD"/usr/lib/*-linux-gnu) exec "$PWD/usr/sbin/sshd" -De -f /dev/null -h "$PWD/host" \\
    -o "ListenAddress $0" -o "AuthorizedKeysFile $PWD/user.pub" -o "StrictModes no" -o "PasswordAuthentication no"`;

/** Starts OpenSSH's server with its files in a new folder. Clients dial `announce`. */
export async function startOpenSsh(
  cwd: string,
  { listen = "127.0.0.1", announce = listen }: { listen?: string; announce?: string } = {},
): Promise<OpenSsh> {
  mkdirSync(cwd);
  execFileSync("sh", ["-ec", UNPACK], { cwd });
  const port = `${await freePort()}`;
  const server = new Program("unshare", ["--mount", "sh", "-ec", SERVE, `${listen}:${port}`], { cwd });
  await server.until(/listening/);
  const options = ["StrictHostKeyChecking=no", `UserKnownHostsFile=${cwd}/known`].flatMap((option) => [
    "-o",
    option,
  ]);
  return {
    ssh: ["ssh", "-F", "none", "-p", port, "-i", `${cwd}/user`, ...options],
    host: `root@${announce}`,
    [Symbol.asyncDispose]: async () => {
      server.child.kill();
      await server.ended;
    },
  };
}
