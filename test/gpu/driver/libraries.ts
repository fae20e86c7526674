/** Compiles the stand-ins for the driver's two libraries. */
import { readFileSync, writeFileSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { DRIVER_SOURCE } from "../../../oracle/test/monitoring/doctor/cuda-driver.ts";
import { runCommand } from "../../../packages/kubernetes/src/machine/command.ts";
import { type StandInCard, uuidOf } from "./cards.ts";
import { DRIVER_VERSION, ensureNvmlHeader } from "./programs.ts";

const NVML_ERROR_NOT_SUPPORTED = 3;

export async function buildLibraries(
  target: string,
  cards: readonly StandInCard[],
  cuda: string,
): Promise<void> {
  await using generated = await mkdtempDisposable(join(tmpdir(), "driver-"));
  const header = await ensureNvmlHeader();
  const files = {
    "machine.h": machineHeader(cards, cuda),
    "cuda-driver.c": DRIVER_SOURCE,
    "stubs.c": stubsOf(header),
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(generated.path, name), text);
  const compile = (library: string, ...sources: string[]): Promise<string> =>
    runCommand("gcc", [
      ...[
        "-std=gnu23",
        "-shared",
        "-fPIC",
        "-I",
        generated.path,
        "-I",
        dirname(header),
        `-Wl,-Bsymbolic,-soname,${library}.so.1`,
      ],
      ...["-o", join(target, `${library}.so.${DRIVER_VERSION}`), ...sources],
    ]);
  await compile("libnvidia-ml", join(import.meta.dirname, "nvml.c"), join(generated.path, "stubs.c"));
  await compile("libcuda", join(import.meta.dirname, "cuda.c"));
}

function machineHeader(cards: readonly StandInCard[], cuda: string): string {
  const [major = 0, minor = 0] = cuda.split(".").map(Number);
  const rows = cards.map(
    (card, index) =>
      `{"${card.name}", "${uuidOf(index)}", ${[card.minor ?? index, card.memoryMiB, card.usedMiB ?? 0, Math.round(card.capability * 10), card.watts?.limit ?? 0, card.watts?.default ?? 0, card.clockReasons ?? 0]}}`,
  );
  return `#define CARDS ${rows}\n#define DRIVER_VERSION "${DRIVER_VERSION}"\n#define DRIVER_CUDA ${major * 1000 + minor * 10}\n`;
}

function stubsOf(header: string): string {
  const names = new Set(readFileSync(header, "utf8").match(/\bnvml[A-Z]\w+(?= *\()/g));
  return [...names]
    .map((name) => `[[gnu::weak]] int ${name}() { return ${NVML_ERROR_NOT_SUPPORTED}; }\n`)
    .join("");
}
