import assert from "node:assert/strict";
import { it } from "node:test";
import { Program } from "../../../test/kit/program.ts";
import { unless } from "../../../test/lib/needs.ts";
import { openingCommand } from "../../src/service/firewall.ts";

const WARN = `const { firewallWarning } = await import("${import.meta.resolve("../../src/service/firewall.ts")}");
console.log(await firewallWarning([4001, 4002, 4003]));`;

it("finds the ports that a firewall closes, and prints a line that opens them", {
  skip: unless("root", "program:ip", "program:nft"),
}, async () => {
  // The machine's own firewall has no effect in a new network namespace, and must not be named.
  const script = `
    mount -t tmpfs none /etc/ufw 2>/dev/null || true
    warn() { "$0" --input-type=module -e "$WARN"; }
    warn
    nft 'table inet own { chain in { type filter hook input priority 0; policy drop; tcp dport 4002 accept; }; }'
    said=$(warn); echo "$said"
    eval "$(echo "$said" | sed 's/.*\`sudo \\(.*\\)\`/\\1/')"
    warn
    ip -brief link`;
  const args = ["--net", "--mount", "sh", "-ec", script, process.execPath];
  const [before, closed = "", after, ...links] = (
    await new Program("unshare", args, { env: { WARN } }).output()
  )
    .trim()
    .split("\n");
  assert.deepEqual([before, after, links.length], ["undefined", "undefined", 1]);
  assert.match(closed, /closes TCP ports 4001, 4003\. .*nft 'insert rule inet own in /);
});

it("words the command for ufw and for firewalld", () => {
  assert.equal(openingCommand({ kind: "ufw" }, [4001, 4003]), "sudo ufw allow 4001,4003/tcp");
  assert.match(
    openingCommand({ kind: "firewalld" }, [4001, 4003]),
    /--add-port=4001\/tcp --add-port=4003\/tcp/,
  );
});
