/**
 * Runs `dekuper node start` for `cutProviders`. Before it serves a consumer's request, and again before it answers, it asks the
 * test whether to break the stream instead.
 */

import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { main } from "../../cli/src/main.ts";
import { ChannelServer } from "../../oracle/src/peers/channel-server.ts";
import type { ProviderRequest } from "./provider-cuts.ts";

const urlFile = join(dirname(process.argv[process.argv.indexOf("--config") + 1] ?? ""), "cuts-url");

async function isCut(request: ProviderRequest): Promise<boolean> {
  const answer = await fetch(readFileSync(urlFile, "utf8"), {
    method: "POST",
    body: JSON.stringify(request),
  });
  return (await answer.json()) === true;
}

const { take } = ChannelServer.prototype;
ChannelServer.prototype.take = function (raw, connection, limits, serve) {
  const channel = raw.protocol.split("/").at(-2) ?? raw.protocol;
  take.call(this, raw, connection, limits, async (frame, call) => {
    const { stream, caller } = call;
    const { consumer } = caller;
    if (consumer === undefined) return serve(frame, call);
    const cut = () => raw.abort(new Error("cut by the test"));
    if (await isCut({ consumer, channel, moment: "before" })) return cut();
    const writeFrame = stream.writeFrame.bind(stream);
    stream.writeFrame = async (...answer) => {
      if (await isCut({ consumer, channel, moment: "after" })) cut();
      return writeFrame(...answer);
    };
    return serve(frame, call);
  });
};
process.exitCode = await main(process.argv);
