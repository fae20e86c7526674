import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { it } from "node:test";
import type { AppMarket } from "../../app-market.ts";
import { looksRight } from "../../browser.ts";
import { openTab } from "../../task-path.ts";

export function testRecord({ url, visitorWithCommand }: AppMarket): void {
  it("the app says what a run of the command ran", async () => {
    await using visitor = await visitorWithCommand();
    const { page, consumer } = visitor;
    const { user } = consumer;
    const git = (line: string) =>
      execFileSync("git", ["-c", "user.name=Ada", "-c", "user.email=ada@example.org", ...line.split(" ")], {
        cwd: user.project,
        encoding: "utf8",
      });
    user.write({ "fit.py": "print('first')" });
    for (const line of ["init -q -b main", "add -A", "commit -qm First"]) git(line);
    user.write({ "fit.py": "print('edited')", "<b>notes.txt": "new" });
    const { id } = await user.json<{ id: string }>(
      ...[
        "run",
        "--cpu",
        "1",
        "--memory",
        "512Mi",
        "--env",
        "RATE=0.25",
        "--env",
        "API_TOKEN=open-sesame-1234",
      ],
      ...["--", "python3", "fit.py", "--warmup", "8642"],
    );

    await page.goto(`${url}/runs/${id}`);
    await openTab(page, "Details");
    await page.getByText("The image's packages").click();
    const text = await page.getByRole("main").innerText();
    for (const fact of [
      /--warmup 8642/,
      /RATE\s+0\.25/,
      new RegExp(`${git("rev-parse HEAD").slice(0, 12)} on main`),
      /fit\.py \(modified\)/,
      /<b>notes\.txt \(added\)/,
      /^torch \d+\.\d+/m,
      /Processor\s+\w/,
    ])
      assert.match(text, fact);
    assert.doesNotMatch(text, /open-sesame/);
    await looksRight(page, "run-record");
  });
}
