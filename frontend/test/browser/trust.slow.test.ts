import assert from "node:assert/strict";
import { after, it } from "node:test";
import type { Network } from "@dekuper/protocol";
import { bytesToHex } from "viem";
import { until } from "../../../test/kit/until.ts";
import { launchHeadlessShell, looksRight, newProfile, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { logs, openTaskFile, panelOf, setTaskFields } from "../form-page.ts";
import { startLocalMarket } from "../local-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import {
  button,
  endOfRun,
  field,
  openDraft,
  orderRun,
  PAY,
  RUN,
  stopRun,
  storedText,
  untilRunning,
} from "../task-path.ts";
import { injectWallet } from "../test-wallet.ts";

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const chain = stack.adopt(await startLocalMarket(), (open) => open.stop());
const startNode = async (name: string, vCpuHour: bigint) =>
  stack.adopt(await startSimulatedNode(chain, { name, rates: { gpuHour: 1n, vCpuHour } }), (node) =>
    node.stop(),
  );
const [cheap, lab] = [await startNode("Cheap", 100_000n), await startNode("Lab", 500_000n)];
const founder = await chain.account();
await founder.market.endorsements.endorseNode(lab.address, { owner: chain.deployer.address });
const network = { ...chain.network, endorsers: [{ address: founder.address, name: "the founder" }] };
const { url } = stack.adopt(await serveDapp(network), (app) => app.stop());
const browser = stack.use(await launchHeadlessShell());

/** Opens a funded profile, for which the site serves a network file with these changes. */
async function visit(changes: Partial<Network> = {}) {
  const account = await chain.account({ balance: 20 });
  const context = await newProfile(browser, signedIn(url, network, bytesToHex(account.key.reveal())));
  await context.route("**/network.json", (route) => route.fulfill({ json: { ...network, ...changes } }));
  const errors: string[] = [];
  context.on("weberror", (thrown) => errors.push(thrown.error().message));
  const page = await context.newPage();
  return {
    account,
    context,
    page,
    plans: (text: string | RegExp): Promise<void> => panelOf(page).getByText(text).waitFor(),
    [Symbol.asyncDispose]: async () => {
      await context.close();
      assert.deepEqual(errors, []);
    },
  };
}

it("applies another tab's trust, block and endorsers to an open plan", async () => {
  await using user = await visit();
  const { page, plans } = user;
  await openDraft(page, url, {});
  await plans(/Lab.*Gets your files.*It is endorsed by the founder/);
  await plans(/Cheap .* would save 0\.40 dUSD an hour/);
  const other = await user.context.newPage();
  await other.goto(`${url}/nodes/${cheap.address}`);
  await button(other, "Always trust").click();
  await button(other, "Trust this node").click();
  await plans(/Cheap.*Gets your files.*on your list/);
  await button(other, "Forget").click();
  await plans(/Lab.*Gets your files/);
  await button(page, "Admit strangers to this run").click();
  await plans(/Cheap.*Gets your files.*a stranger/);
  await button(other, "Block").click();
  await plans(/Lab.*Gets your files/);
  await button(page, "Use only trusted nodes").click();

  await other.getByRole("link", { name: "Your policy" }).click();
  await other.getByText(/Cheap is blocked by you/).waitFor();
  await field(other, "Endorser's address").fill("0x12");
  assert.ok(await button(other, "Follow").isDisabled());
  await looksRight(other, "trust-policy");
  await button(other, "Unfollow").click();
  await plans("No trusted provider fits");
  await field(other, "Endorser's address").fill(founder.address.toLowerCase());
  await button(other, "Follow").click();
  await plans(/Lab.*Gets your files/);
});

it("admits strangers to one run only, and asks each time before they get a secret", async () => {
  await using user = await visit();
  const { page, plans, account } = user;
  await openDraft(page, url, { trust: "anyone" });
  await plans("There is no price yet.");
  await openDraft(page, url, { env: { HF_TOKEN: "correct-horse-battery-9" } });
  const launch = async (): Promise<void> => {
    await button(page, "Admit strangers to this run").click();
    await plans(/Cheap.*Gets your files, HF_TOKEN/);
    await button(page, RUN).click();
    await page.getByText(/Give it HF_TOKEN\?/).waitFor();
  };
  await launch();
  await looksRight(page, "trust-secrets");
  await page.keyboard.press("Escape");
  await button(page, RUN).click({ trial: true });
  assert.deepEqual(await account.market.runs(account.address), []);
  await page.reload();
  await launch();
  await button(page, "Send the secrets").click();
  assert.equal(await endOfRun(page), "Succeeded");
  await page.getByText("1 vCPU at Cheap").waitFor();
  await button(page, "Run again").click();
  await page.getByRole("dialog").getByText("endorsed by the founder").waitFor();
  await page.keyboard.press("Escape");
  await button(page, "Change and run").click();
  await launch();
});

it("trusts the `only` that the user writes, but not that of a click or of a released draft", async () => {
  await using user = await visit();
  const { page, plans } = user;
  await openDraft(page, url, {});
  await page.goto(`${url}/nodes/${cheap.address}`);
  await page.getByRole("link", { name: "Use this provider" }).click();
  await plans("No trusted provider fits");
  await button(page, "Allow other providers").click();
  await setTaskFields(page, { only: [cheap.address] });
  await page.reload();
  await plans(/Cheap.*Gets your files.*named by only/);
  await page.evaluate(`for (const [slot, text] of Object.entries(localStorage))
    localStorage.setItem(slot, text.replace(',"isPreselected":false', ""))`);
  await page.reload();
  await plans("No trusted provider fits");
  assert.ok((await openTaskFile(page)).includes(cheap.address));
});

it("endorses and revokes as the chosen account, and lists unknown endorsers apart", async () => {
  await using user = await visit();
  const { page, context, account } = user;
  const dear = await startNode("Dear", 900_000n);
  await injectWallet(context, { network, key: bytesToHex(founder.key.reveal()), batches: false });
  const dialog = page.getByRole("dialog");
  const send = async (action: string, note: string): Promise<void> => {
    await field(page, "Public note").fill(note);
    await button(dialog, action).click();
    await dialog.waitFor({ state: "hidden" });
  };
  await page.goto(`${url}/nodes/${dear.address}`);
  await button(page, "Endorse or revoke").click();
  await page.getByRole("radio", { name: "My spending key" }).click();
  await dialog.getByText(`You sign as ${account.address}.`).waitFor();
  await field(page, "Public note").fill("é".repeat(65));
  await dialog.getByText("The note has 130 bytes").waitFor();
  await send("Endorse", "<b>the founder</b>");
  await page
    .getByRole("table", { name: "Accounts that you do not follow" })
    .getByText("<b>the founder</b>")
    .waitFor();
  await page.getByText("It is not trusted.").waitFor();

  await button(page, "Endorse or revoke").click();
  await button(dialog, /^Browser wallet/).click();
  await dialog.getByText("You sign as the founder.").waitFor();
  await looksRight(page, "trust-endorse");
  await send("Endorse", "Visited the rack");
  await page.getByText("It is endorsed by the founder.").waitFor();
  await looksRight(page, "trust-node");
  await button(page, "Endorse or revoke").click();
  await send("Revoke", "Sold");
  await page.getByText(/no longer endorsed by the founder/).waitFor();
  const { endorsements } = await account.market.endorsements.about(dear.address);
  assert.deepEqual(
    endorsements.map(({ endorser, status }) => [endorser, status]),
    [
      [account.address, "active"],
      [founder.address, "revoked"],
    ],
  );

  await page.getByRole("table", { name: "Your endorsers" }).getByRole("link").click();
  await page.getByRole("table", { name: "Vouches for" }).getByText("Sold").waitFor();
  await page.goto(`${url}/network`);
  await page.getByRole("row", { name: /^Lab .*Endorsed by the founder/ }).waitFor();
  await page.goto(url);
  await button(page, /^No GPU/).click();
  await page.getByRole("article", { name: "Dear" }).getByText("1 account that you do not follow").waitFor();
  await looksRight(page, "trust-offers");
});

it("offers no endorsed node while the registry is unreadable", async () => {
  await using user = await visit({
    deployment: { ...network.deployment, endorsementRegistry: network.deployment.token },
  });
  const { page, plans } = user;
  await openDraft(page, url, {});
  await plans("endorsed nodes get nothing new");
  assert.ok(await button(page, "Run").isDisabled());
  await panelOf(page).getByRole("link", { name: "Lab" }).click();
  await page.getByText(/^The endorsements cannot be read\./).waitFor();
  await button(page, "Always trust").click();
  await button(page, "Trust this node").click();
  await page.goBack();
  await plans(/Lab.*Gets your files/);
});

it("runs on a market without registry and policy, but not with a damaged block list", async () => {
  const deployment = {
    ...network.deployment,
    endorsementRegistry: undefined,
    endorsementRegistryBlock: undefined,
  };
  await using user = await visit({ deployment, endorsers: undefined });
  const { page, plans } = user;
  await page.goto(`${url}/nodes/${cheap.address}`);
  await button(page, "Block").click();
  assert.equal(await button(page, "Endorse or revoke").count(), 0);
  await openDraft(page, url, {});
  await plans(/Lab.*Gets your files.*there is no trust policy/);
  await page.evaluate(
    `localStorage.setItem(Object.keys(localStorage).find((slot) => slot.includes(".trust.")), "{torn")`,
  );
  await page.reload();
  await plans("No provider gets your data until you reset it.");
  await page.getByRole("link", { name: "Review whom you trust" }).click();
  await button(page, "Reset").click();
  await button(page, "Forget my choices").click();
  await page.getByText("This market has no endorsement registry").waitFor();
  assert.match(await storedText(page), /\{torn/);
  await page.goBack();
  await page.evaluate("globalThis.answersByHand = true");
  await button(page, RUN).click();
  await page.getByText("vouches for any provider").waitFor();
  assert.deepEqual(await user.account.market.runs(user.account.address), []);
  await button(page, "Accept any provider").click();
  await logs(page, "hello");
  assert.match(await storedText(page), /acceptsStrangers/);
});

it("shows a run's pace and throttling, extends it to its end, and remembers the delivery", async () => {
  await using user = await visit();
  const { page, plans } = user;
  await orderRun(page, url, { script: "sleep 3600" });
  await untilRunning(page);
  const now = Math.floor(Date.now() / 1000);
  const pace = { step: 2_000, total: 20_000, at: now, secondsPerStep: 0.72, longestGap: 600 };
  lab.report({
    attempts: [{ attempt: 1, from: now, pace }],
    throttledGpus: [
      { rank: 0, cause: "power-limit", gpus: 1, powerLimitWatts: 250, defaultPowerLimitWatts: 450 },
    ],
  });
  await page.getByText("0.72s per step, 0.10 dUSD per 1,000 steps").waitFor();
  await page.getByText(/^in about 3h 3\dm/).waitFor();
  await page.getByText(/^\d more notices?$/).click();
  await page.getByText("limited to 250 W of its default 450 W").waitFor();
  await looksRight(page, "pace");
  await button(page, /^Extend by \dh/).click();
  await button(page, "Show the price").click();
  await button(page, PAY).click();
  await page.getByText(/Extended by \dh/).waitFor();
  await page.getByText(/the time limit ends the run/).waitFor({ state: "detached" });
  await stopRun(page);
  await until("the stored outcome", async () =>
    /\{"version":\d+,"outcomes":\[\{/.test(await storedText(page)),
  );
  await page.goto(`${url}/submit`);
  await plans("Your runs there: 1 delivered, 0 failed.");
});
