import { readFileSync } from "node:fs";
import { bytesToHex } from "viem";
import type { Page } from "../../frontend/test/browser.ts";
import type { AppMarket } from "../../frontend/test/pods/app-market.ts";
import {
  button,
  download,
  endOfRun,
  openDraft,
  openTab,
  PAY,
  type SmallTask,
} from "../../frontend/test/task-path.ts";
import type { Consumer } from "../kit/consumer.ts";
import type { Client } from "./clients.ts";

type Visitor = Awaited<ReturnType<AppMarket["visitor"]>>;

/** The app in Chromium. It knows only what its pages show. */
export class App implements Client {
  readonly name = "app";
  readonly consumer: Consumer;
  readonly #visitor: Visitor;
  readonly #url: string;
  #page: Page;

  static async open(market: AppMarket): Promise<App> {
    const consumer = await market.fixture.consumer();
    return new App(consumer, await market.visitor(bytesToHex(consumer.session.key.reveal())), market.url);
  }

  private constructor(consumer: Consumer, visitor: Visitor, url: string) {
    [this.consumer, this.#visitor, this.#url, this.#page] = [consumer, visitor, url, visitor.page];
  }

  async run(task: object, { resume = false } = {}): Promise<void> {
    const page = this.#page;
    const isWarm = (await this.phase()) === "warm";
    // The next run deletes these at the provider, so the app reuses a machine only once they are saved.
    if (isWarm) await download(page, /^Download the result/);
    // Only the result of a success includes its checkpoint.
    const checkpoint = /^Download the final checkpoint/;
    if (isWarm && (await button(page, checkpoint).count()) > 0) await download(page, checkpoint);
    if (resume) await button(page, "Resume").click();
    else await openDraft(page, this.#url, task as SmallTask);
    await button(page, /^(Wait, then run|Run) for/).click();
    const order = async (): Promise<void> => {
      if (isWarm) await button(page, PAY).click();
      await page.waitForURL(/\/runs\//);
    };
    await order().catch(async (cause: unknown) => {
      throw new Error(await page.locator("body").innerText(), { cause });
    });
  }

  async phase(): Promise<string | undefined> {
    const main = this.#page.getByRole("main");
    if (await main.getByText(/^The machine is kept for/).isVisible()) return "warm";
    if (await main.locator("h2[data-live=false]").isVisible()) return "ended";
    const [title] = await main.locator("h2[data-live=true], [aria-current=step]").allInnerTexts();
    return title?.split(" ")[0]?.toLowerCase();
  }

  async extend(): Promise<void> {
    for (const name of ["Extend", "Show the price", PAY]) await button(this.#page, name).click();
    await this.#page.getByText("Extended by 1h.").waitFor();
  }

  async stop(): Promise<void> {
    for (const name of ["Stop", "Stop and save"]) await button(this.#page, name).click();
  }

  async crash(): Promise<void> {
    const address = this.#page.url();
    await this.#page.close();
    this.#page = await this.#visitor.context.newPage();
    await this.#page.goto(address);
  }

  /** Its project is the draft, which another one replaces. */
  async deleteProject(): Promise<void> {
    const other = await this.#visitor.context.newPage();
    await openDraft(other, this.#url, { name: "other" });
    await other.close();
  }

  async untilCopied(): Promise<void> {
    await openTab(this.#page, "Files");
    await button(this.#page, "Download starts").waitFor();
  }

  async result(): ReturnType<Client["result"]> {
    const end = await endOfRun(this.#page);
    await openTab(this.#page, "Files");
    await this.#page.getByText("This browser keeps a copy.").waitFor();
    return [end.toLowerCase(), readFileSync(await download(this.#page, "Download starts"), "utf8")];
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#visitor[Symbol.asyncDispose]();
  }
}
