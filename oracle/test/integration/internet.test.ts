import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import {
  openInternet,
  SITE,
  type TestInternet,
} from "../../../packages/kubernetes/test/internet/internet.ts";
import { namespaceOf } from "../../src/cluster/objects/names.ts";
import { cluster, kubectl } from "./embedded-cluster.ts";
import { inPod, logOf, openDriver, runToEnd, sh, start, untilStage } from "./leases.ts";
import { sharedPods } from "./shared-pods.ts";
import { describeBeside } from "./side-by-side.ts";

const PROXY = "127.0.0.1 29398";

const driver = await openDriver();

describeBeside("a task with a network", { concurrency: 1 }, () => {
  const next = sharedPods(driver, { network: ["example.org", "inner.example.org"] });
  let internet: TestInternet | undefined;
  before(async () => {
    const names = {
      "example.org": SITE,
      "inner.example.org": "10.0.0.1",
    };
    internet = await openInternet(cluster().stateDir, names);
  });
  after(() => internet?.close());

  it("reaches the names that it lists, and its log says why it reaches no other", async () => {
    const lease = await next({
      command: sh(`wget -qO- http://example.org/plain
        { printf 'CONNECT example.org:80 HTTP/1.1\\r\\n\\r\\nGET /tunnel HTTP/1.0\\r\\nHost: a\\r\\n\\r\\n'; until grep -qs a/tunnel /tmp/answer; do sleep 0.1; done; } | nc ${PROXY} >/tmp/answer
        tail -n 1 /tmp/answer
        for site in inner.example.org other.example.org example.org:25; do wget -qO- http://$site/; done
        nc -w 1 ${SITE} 80 </dev/null || echo no other way`),
    });
    const { traffic = { sent: 0, received: 0 } } = await runToEnd(driver, lease);
    const log = await logOf(driver, lease);
    for (const line of [
      "example.org/plain",
      "a/tunnel",
      "dekuper: network: inner.example.org leads to 10.0.0.1, which tasks may not reach. Send what you need as inputs, such as wheels, or ask the provider to name the host in `internet.privateHosts`.",
      "dekuper: network: other.example.org is not in the task's network",
      "dekuper: network: port 25 is closed for all tasks",
      "no other way",
    ])
      assert.ok(log.split("\n").includes(line), `${line} is missing in:\n${log}`);
    assert.ok(traffic.sent > 50 && traffic.received > 100, JSON.stringify(traffic));
  });

  it("cannot use the gateway without its agent, nor could a gateway reach private addresses", async () => {
    const lease = await next({ command: sh("sleep 600") });
    await start(driver, lease);
    const namespace = namespaceOf(lease);
    const selector = [
      "-n",
      namespace,
      "-l",
      "dekuper.io/gateway",
      "-o",
      "jsonpath={.items[0].status.podIP} {.items[0].metadata.name}",
    ];
    const [address, pod = ""] = (await kubectl(["get", "pods", ...selector])).split(" ");
    assert.equal(await inPod(driver, lease, `echo 'guess example.org:80' | nc -w 3 ${address} 29397`), "");
    // Its own check left aside: what its network policy lets through.
    const node = await kubectl(["get", "nodes", "-o", "jsonpath={.items[0].status.addresses[0].address}"]);
    const tries = [SITE, node].map((host) => `tcp=${host}:18080`);
    const found = await kubectl(["exec", "-n", namespace, pod, "--", "/internet", "probe", ...tries]);
    assert.deepEqual(found.match(/^.* reached$/gm), [`tcp=${SITE}:18080 reached`]);
  });

  it("goes on after its gateway was lost", async () => {
    const lease = await next({
      command: sh(
        "until [ -e /tmp/.dekuper-go ]; do sleep 0.2; done; until wget -qO- http://example.org/after; do sleep 0.5; done",
      ),
    });
    await start(driver, lease);
    await kubectl(["delete", "pods", "-n", namespaceOf(lease), "-l", "dekuper.io/gateway", "--now"]);
    await inPod(driver, lease, ": >/tmp/.dekuper-go");
    await untilStage(driver, lease, "ended");
    assert.match(await logOf(driver, lease), /^example.org\/after$/m);
  });
});
