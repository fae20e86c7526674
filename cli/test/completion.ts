import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { runHere } from "../../test/kit/in-process.ts";

/** Lines of each shell that print the candidates for `$LINE`. zsh completes only on a terminal, so its builtins are replaced. */
const DRIVERS = {
  bash: `source ./script; read -ra COMP_WORDS <<<"$LINE"; COMP_CWORD=$((\${#COMP_WORDS[@]} - 1)); _dekuper; printf '%s\\n' "\${COMPREPLY[@]}"`,
  zsh: `compdef() { :; }; _files() { :; }; compadd() { shift; print -l -- \${(M)@:#$words[-1]*}; }; source ./script; words=($=LINE); CURRENT=$#words; _dekuper`,
  fish: 'source ./script; complete -C "$LINE" | cut -f1',
};

export async function checkCompletion(shell: keyof typeof DRIVERS): Promise<void> {
  const cwd = scratchFolder({
    script: (await runHere(["completion", shell], { stateDir: "nowhere" })).stdout,
  });
  for (const [line, expected] of [
    ["stat", "stats status"],
    ["superv", ""],
    ["--market run account dep", "deposit"],
    ["run train.py --gpu 2 --deta", "--detach"],
    ["ls --js", "--json"],
    ["completion z", "zsh"],
    ["run -- python --deta", ""],
  ]) {
    const env = { ...process.env, HOME: cwd, LINE: `dekuper ${line}` };
    const output = execFileSync(shell, ["-c", DRIVERS[shell]], { cwd, env, encoding: "utf8" });
    assert.equal(output.trim().split("\n").sort().join(" "), expected, line);
  }
}
