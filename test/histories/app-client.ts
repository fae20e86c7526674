import { readFileSync } from "node:fs";
import type { AppMarket } from "../../frontend/test/app-market.ts";
import type { Page } from "../../frontend/test/browser.ts";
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

type Visitor = Awaited<ReturnType<AppMarket["visitorWithCommand"]>>;

/** The app in Chromium. It knows only what its pages show. */
export class App implements Client {
  readonly name = "app";
  readonly consumer: Consumer;
  readonly #visitor: Visitor;
  readonly #url: string;
  #page: Page;

  static async open(market: AppMarket): Promise<App> {
    return new App(await market.visitorWithCommand(), market.url);
  }

  private constructor(visitor: Visitor, url: string) {
    this.consumer = visitor.consumer;
    this.#visitor = visitor;
    this.#url = url;
    this.#page = visitor.page;
  }

  get page(): Page {
    return this.#page;
  }

  async run(task: object, { resume = false } = {}): Promise<void> {
    const page = this.#page;
    if (resume) await button(page, "Resume").click();
    else await openDraft(page, this.#url, task as SmallTask);
    await button(page, /^(Wait, then run|Run) for/).click();
    await page.waitForURL(/\/runs\//).catch(async (cause: unknown) => {
      throw new Error(await page.locator("body").innerText(), { cause });
    });
  }

  async phase(): Promise<string | undefined> {
    const main = this.#page.getByRole("main");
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
