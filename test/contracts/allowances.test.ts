import { allowanceTypedData } from "@dekuper/protocol";
import { expect } from "chai";
import type { HDNodeWallet } from "ethers";
import type { Address } from "viem";
import type { AllowanceRegistry } from "../../types/ethers-contracts/index.ts";
import { account, ethers, consumer as lab, loadFixture, networkHelpers, stranger } from "./chain.ts";

const [ada, ben] = [account(5), account(6)];
const [NAME, OTHER_NAME] = [ethers.id("ada"), ethers.id("ben")];

describe("AllowanceRegistry", () => {
  let registry: AllowanceRegistry;
  const deploy = (): Promise<AllowanceRegistry> => ethers.deployContract("AllowanceRegistry");
  beforeEach(async () => {
    registry = await loadFixture(deploy);
  });

  function sign(
    signer: HDNodeWallet,
    type: "Open" | "Close" | "FormerKey",
    message: object,
  ): Promise<string> {
    const { domain, types } = allowanceTypedData(31337, registry.target as Address);
    return signer.signTypedData(domain, { [type]: [...types[type]] }, message);
  }
  async function open(parent: HDNodeWallet, child: HDNodeWallet, position = 0, hiddenName = NAME) {
    const signature = await sign(child, "Open", { parent: parent.address, position, hiddenName });
    return registry.connect(parent).open(child, position, hiddenName, signature);
  }
  const close = async (child: HDNodeWallet, signer = child) =>
    registry.connect(stranger).close(child, await sign(signer, "Close", { account: child.address }));
  const refuses = (call: Promise<unknown>, error: string, ...values: unknown[]) =>
    expect(call)
      .to.be.revertedWithCustomError(registry, error)
      .withArgs(...values);

  it("lists a parent's allowances in order, with their names", async () => {
    await expect(open(lab, ada)).to.emit(registry, "Opened").withArgs(ada, lab, NAME);
    await open(lab, ben, 1, OTHER_NAME);
    expect([await registry.countOf(lab), await registry.countOf(ada)]).to.deep.equal([2, 0]);
    expect(await registry.records(ada)).to.deep.equal([lab.address, false, NAME]);
    expect(await registry.allowanceAt(lab, 1)).to.deep.equal([ben.address, [lab.address, false, OTHER_NAME]]);
  });

  it("lets nobody claim another's account as child or parent", async () => {
    const terms = { parent: lab.address, position: 0, hiddenName: NAME };
    await refuses(
      registry.connect(lab).open(ada, 0, NAME, await sign(lab, "Open", terms)),
      "NotSignedBy",
      ada,
    );
    await refuses(
      registry.connect(stranger).open(ada, 0, NAME, await sign(ada, "Open", terms)),
      "NotSignedBy",
      ada,
    );
  });

  it("accepts a signature for no other name or registry", async () => {
    const signature = await sign(ada, "Open", { parent: lab.address, position: 0, hiddenName: NAME });
    await refuses(registry.connect(lab).open(ada, 0, OTHER_NAME, signature), "NotSignedBy", ada);
    await refuses((await deploy()).connect(lab).open(ada, 0, NAME, signature), "NotSignedBy", ada);
  });

  it("gives a key one name and one parent, and a position one key", async () => {
    await open(lab, ada);
    await refuses(open(lab, ada, 1, OTHER_NAME), "AccountInUse", ada);
    await refuses(open(stranger, ada), "AccountInUse", ada);
    for (const position of [0, 2]) await refuses(open(lab, ben, position), "WrongPosition", position, 1);
  });

  it("nests allowances, but never in a cycle", async () => {
    await refuses(open(lab, lab), "AccountInUse", lab);
    await open(lab, ada);
    await open(ada, ben);
    await refuses(open(ben, lab), "AccountInUse", lab);
  });

  it("closes an allowance once, for its parent and not for a stranger", async () => {
    await open(lab, ada);
    await refuses(close(ada, stranger), "NotSignedBy", ada);
    await expect(registry.connect(lab).close(ada, "0x")).to.emit(registry, "Closed").withArgs(ada);
    await expect(close(ada)).not.to.emit(registry, "Closed");
    expect(await registry.records(ada)).to.deep.equal([lab.address, true, NAME]);
  });

  it("closes any account with its signature, also if its key has code", async () => {
    await networkHelpers.setCode(ada.address, ethers.concat(["0xef0100", registry.target as Address]));
    await expect(close(ada)).to.emit(registry, "Closed").withArgs(ada);
  });

  it("lets a closed account be neither parent nor child", async () => {
    await close(ada);
    await refuses(open(lab, ada), "AccountClosed", ada);
    await refuses(open(ada, ben), "AccountClosed", ada);
  });

  it("stores each note of a former key once, if the new key has signed it", async () => {
    const note = { account: lab.address, hiddenRoot: NAME };
    const add = async (signer: HDNodeWallet, position: number) =>
      registry.addFormerKey(ada, position, note, await sign(signer, "FormerKey", { position: 0, ...note }));
    await refuses(add(lab, 0), "NotSignedBy", ada);
    await expect(add(ada, 0)).to.emit(registry, "FormerKeyAdded").withArgs(ada, lab);
    await refuses(add(ada, 0), "WrongPosition", 0, 1);
    await refuses(add(ada, 1), "NotSignedBy", ada);
    expect(await registry.formerKeysOf(ada)).to.deep.equal([[lab.address, NAME]]);
  });

  it("accepts no money", async () => {
    await expect(lab.sendTransaction({ to: registry, value: 1 })).to.revert(ethers);
  });
});
