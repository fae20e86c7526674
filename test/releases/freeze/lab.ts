/** A lab that the release has founded, with one member and one open invitation. */
import { join } from "node:path";
import { freePort } from "../../../devnet/market/src/ports.ts";
import { gethProcess } from "../../../lab/src/chain/geth.ts";
import { serviceOf } from "../../../lab/src/founder/lab-service.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { User } from "../../kit/user.ts";
import { BACKUP_PASSWORD } from "../fixture.ts";
import type { Recording } from "./recording.ts";

export async function freezeLab(recording: Recording): Promise<void> {
  const [founder, member] = [new User({ env: { DEKUPER_UNIT_DIR: scratchFolder() } }), new User()];
  founder.command = member.command = recording.version.command;
  const folder = join(founder.stateDir, "labs", "lab");
  await using cleanUp = new AsyncDisposableStack();
  cleanUp.defer(async () => {
    await serviceOf({ name: "lab", folder }, { ...process.env, ...founder.env }).stop();
    await gethProcess(join(folder, "chain")).stop(0);
  });

  const port = `${await freePort()}`;
  await recording.ask(founder, "market create lab --host 127.0.0.1 --no-app --images none --port", port);
  const { invitation } = await recording.ask(founder, "market invite --name ada --credits 7");
  await recording.ask(member, "market join --name ours", `${invitation}`);
  await recording.ask(founder, "market invite --name bob --credits 3");
  await recording.ask(founder, "market members");
  await recording.ask(
    founder,
    "market backup plain.tar",
    ...(recording.has("0.7.0") ? ["--no-encrypt"] : []),
  );
  if (recording.has("0.6.0")) {
    founder.write({ password: BACKUP_PASSWORD });
    const env = { DEKUPER_PASSWORD_FILE: founder.path("password") };
    await recording.ask(founder.with({ env }), "market backup encrypted.age --encrypt");
  }
  await recording.copy(founder.project, "lab", "backups");
  await recording.copy(member.stateDir, "lab", "member");
}
