/** Asks NVIDIA's `nvidia-smi` about this machine's cards and their driver. */
import { execFile } from "node:child_process";
import { findExecutable } from "../machine/command.ts";

export interface Card {
  readonly index: string;
  readonly name: string;
  /** 0 for unified memory, whose size the driver does not report. */
  readonly memoryMiB: number;
  readonly uuid: string;
  /** The compute capability, such as 8.9. 0 if it is unknown. */
  readonly capability: number;
  /** The number in the name of its device file, which need not be its index. WSL has none. */
  readonly minor: string | undefined;
  readonly hasMig: boolean;
}

export interface DriverReport {
  readonly cards: readonly Card[];
  /** The newest CUDA that the driver runs, such as 12.8. */
  readonly cuda: string;
}

const FIELDS = "index,name,memory.total,uuid,compute_cap,mig.mode.current,driver_version";

/** The first driver of each CUDA version that decides which torch runs, for a report that does not name its own. */
const FIRST_DRIVERS = [
  [580, "13.0"],
  [570, "12.8"],
  [525, "12.0"],
  [450, "11.0"],
] as const;

/** WSL keeps the program in a folder that sudo takes off the PATH. */
export const findNvidiaSmi = ({ PATH }: NodeJS.ProcessEnv = process.env): string | undefined =>
  findExecutable(["nvidia-smi"], { ...process.env, PATH: `${PATH}:/usr/lib/wsl/lib` });

/** Throws with the program's own words if it fails or lists no card, and when `signal` fires. */
export async function readDriver(nvidiaSmi: string, signal?: AbortSignal): Promise<DriverReport> {
  const [list, details] = await Promise.all([
    ask(nvidiaSmi, [`--query-gpu=${FIELDS}`, "--format=csv,noheader,nounits"], signal),
    ask(nvidiaSmi, ["--query"], signal),
  ]);
  // Warnings, such as of a corrupted infoROM, come among the rows.
  const rows = (list.match(/^\d+, .+, .+$/gm) ?? []).map((row) => row.split(", "));
  if (rows.length === 0)
    throw new Error(`nvidia-smi lists no GPU: ${firstLine(list) || "it prints nothing"}`);
  const sections = details.split(/^GPU /m).slice(1);
  const cards = rows.map(
    ([index = "", name = "", memory, uuid = "", capability, mig]): Card => ({
      index,
      name,
      uuid,
      memoryMiB: Number(memory) || 0,
      capability: Number(capability) || 0,
      minor: sections.find((text) => text.includes(uuid))?.match(/Minor Number\s*: (\d+)/)?.[1],
      hasMig: mig === "Enabled",
    }),
  );
  const driver = Number.parseInt(rows[0]?.[6] ?? "", 10);
  const cuda =
    /CUDA[a-z ]*:\s*(\d+\.\d+)/i.exec(details)?.[1] ?? FIRST_DRIVERS.find(([first]) => driver >= first)?.[1];
  if (cuda === undefined) throw new Error("nvidia-smi names no CUDA version");
  return { cards, cuda };
}

/** With this exit code, the answer is complete and the cards compute. */
const CORRUPTED_INFOROM = 14;

function ask(program: string, args: readonly string[], signal?: AbortSignal): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = execFile(program, args, { signal }, (error, stdout, stderr) => {
      if (error === null || error.code === CORRUPTED_INFOROM) return resolve(stdout);
      // A process that hangs in the driver may survive even this, and must not keep ours alive.
      child.kill("SIGKILL");
      child.unref();
      const said = firstLine(stderr + stdout) || `it ends with ${error.signal ?? error.code}`;
      reject(
        new Error(signal?.aborted ? "nvidia-smi does not answer" : `nvidia-smi fails: ${said}`, {
          cause: error,
        }),
      );
    });
  });
}

const firstLine = (text: string): string => (text.trim().split(/\.(?:\s|$)|\n/)[0] ?? "").slice(0, 160);
