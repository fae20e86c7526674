import { expect } from "chai";
import hre from "hardhat";
import released from "../../packages/client/test/fixtures/contracts-0.1.0.json" with { type: "json" };
import { ethers } from "./chain.ts";

type Abi = ConstructorParameters<typeof ethers.Interface>[0];

describe("The contracts of release 0.1.0", () => {
  for (const [name, { abi }] of Object.entries(released))
    it(`${name} has all their functions, events and errors, with the same types`, async () => {
      const typesOf = (of: Abi) => new ethers.Interface(of).format(true);
      expect(typesOf((await hre.artifacts.readArtifact(name)).abi)).to.include.members(typesOf(abi));
    });
});
