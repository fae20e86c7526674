/** The backups of a lab that each release has founded. The slow tests of `lab/` also replay such a backup's chain. */
import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import { findNetwork } from "../../../cli/src/context/network-file.ts";
import { isEncrypted } from "../../../lab/src/founder/age.ts";
import { unpack } from "../../../lab/src/founder/archive.ts";
import { openLab } from "../../../lab/src/founder/lab-folder.ts";
import { readRoster } from "../../../lab/src/membership/roster.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { BACKUP_PASSWORD, type Fixture, openFixture } from "../fixture.ts";
import { firstLabRelease, isAtLeast, releases } from "../releases.ts";

for (const release of releases.filter((one) => isAtLeast(one, firstLabRelease.version)))
  describe(`a lab of release ${release.version}`, () => {
    let fixture: Fixture;
    before(() => {
      fixture = openFixture(release);
    });

    const backups = {
      "plain.tar": undefined,
      ...(isAtLeast(release, "0.6.0") && { "encrypted.age": BACKUP_PASSWORD }),
    };
    for (const [name, password] of Object.entries(backups))
      it(`has its settings, key, chain, members and invitations in the backup ${name}`, async (t) => {
        const [file, folder] = [fixture.path("lab", "backups", name), scratchFolder()];
        assert.equal(await isEncrypted(file), password !== undefined);
        // This compares each file with its digest in the manifest.
        const { head } = await unpack(file, folder, t.signal, password);
        assert.ok(head && head.number >= fixture.answer<{ block: number }>("market backup plain.tar").block);

        const lab = await openLab(folder);
        const { network: joined } = await findNetwork("ours", {
          DEKUPER_STATE: fixture.path("lab", "member"),
        });
        assert.deepEqual(
          [lab.name, lab.network.deployment, lab.network.lab],
          ["lab", joined.deployment, joined.lab],
        );
        assert.equal(lab.key.account.address, joined.endorsers?.[0]?.address);

        const { entries, invitations } = readRoster(folder);
        const { members } = fixture.answer<{ members: { name: string; address: string }[] }>(
          "market members",
        );
        assert.deepEqual(
          entries.map(({ name, address }) => [name, address]),
          members.map(({ name, address }) => [name, address]),
        );
        assert.deepEqual(
          invitations.flatMap(({ name, credits, usedBy }) => (name ? [[name, credits, usedBy]] : [])),
          [
            ["ada", "7000000", members[0]?.address],
            ["bob", "3000000", undefined],
          ],
        );
      });
  });
