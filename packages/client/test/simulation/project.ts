import { DekuperError, parseTaskFile, type TaskFile } from "@dekuper/protocol";
import { bytesFile } from "../../src/data/sources.ts";
import type { Submission } from "../../src/run/submission.ts";
import { prepareTask } from "../../src/task/task.ts";
import { NETWORK, TOKEN } from "./market.ts";
import type { Random } from "./random.ts";

const BASE = parseTaskFile("name: train\ntemplate: batch\ncommand: train\ngpu: 1\nduration: 1m\n");
const SCRIPT = bytesFile("train", Buffer.from("print(1)"));

/** The user's project: a task file and its inputs. */
export class Project {
  isDeleted = false;
  readonly words: string;
  readonly #file: TaskFile;
  readonly #hasInputs: boolean;

  /** Writes a random task. `keeps`: it keeps its machine. `isLong`: it outlasts a long fault, and saves often. */
  constructor(random: Random, keeps: boolean, isLong = false) {
    const duration = isLong ? "900s" : `${random.pick([120, 180, 300])}s`;
    const env = {
      STEPS: `${random.pick(keeps ? [15, 30, 60, 9_999] : [60, 150, 9_999])}`,
      SAVES: `${random.pick([25, 45, 45, 9_999])}`,
    };
    const limit = random.pick([{}, {}, { budget: "0.6" }, { budget: "1.5" }, { rate: "2.5" }]);
    const fields = isLong
      ? { env: { STEPS: "600", SAVES: "25" } }
      : { env, ...limit, ...(keeps && { keep: "120s" }) };
    this.#file = { ...BASE, ...fields, resources: { ...BASE.resources, duration } };
    this.#hasInputs = !keeps && random.chance(0.4);
    this.words = JSON.stringify({ duration, ...fields, hasInputs: this.#hasInputs }).replaceAll('"', "");
  }

  get submission(): Submission {
    const requireThere = (): void => {
      if (this.isDeleted) throw new DekuperError("INPUT_MISSING", "The project has been deleted.");
    };
    const read: typeof SCRIPT.read = (...range) => {
      requireThere();
      return SCRIPT.read(...range);
    };
    const inputs = this.#hasInputs ? { files: [{ ...SCRIPT, read }] } : undefined;
    return {
      origin: { file: "/project/task.yaml", project: "/project" },
      load: async ({ key }, salt) => {
        requireThere();
        return prepareTask({ file: this.#file, network: NETWORK, token: TOKEN, key, salt, inputs });
      },
    };
  }
}
