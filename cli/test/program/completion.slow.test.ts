import { it } from "node:test";
import { unless } from "../../../test/lib/needs.ts";
import { checkCompletion } from "../completion.ts";

for (const shell of ["zsh", "fish"] as const)
  it(`${shell} completes commands and flags`, { skip: unless(`program:${shell}`) }, () =>
    checkCompletion(shell),
  );
