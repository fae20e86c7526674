/** A workstation's node.yaml. It is the owner's to edit, so later joins and boots change only single settings. */

import { existsSync, readFileSync } from "node:fs";
import { isIP } from "node:net";
import {
  loadConfig,
  type OracleConfig,
  type OracleConfigInput,
  oracleConfigSchema,
  parseConfig,
} from "@dekuper/node";
import { DekuperError, decimalPrices } from "@dekuper/protocol";
import { type Address, zeroAddress } from "viem";
import { parseDocument } from "yaml";
import {
  announceAddressesOf,
  configText,
  readRate,
  type WorkstationFiles,
  writePrivateFile,
} from "../../../cli/src/plugin-api.ts";
import type { SettingFlags, WorkstationRecord } from "./record.ts";

/** A credit buys about a GPU hour. */
const DEFAULT_RATES = { gpuHour: "1.00", vCpuHour: "0.01" };
/** A desktop with a browser stays below this. A card on which the owner trains does not, and is not sold meanwhile. */
const DESKTOP_GPU_MEMORY = "3Gi";

/** The settings that follow from the clone and the cluster. */
export interface Programs {
  readonly kubeconfig: string;
  readonly agentImage: string;
  readonly linksProgram: string;
}

interface Identity {
  readonly name?: string | undefined;
  readonly owner: Address;
}

/** Returns the settings that a join would write, apart from the node's identity and programs. Throws if a flag is wrong. */
export function previewConfig(files: WorkstationFiles, record: WorkstationRecord): OracleConfig {
  return loadConfig(
    files.config,
    record.env,
    renderConfig(files, record, { name: record.flags?.name, owner: zeroAddress }),
  );
}

export function writeConfig(
  files: WorkstationFiles,
  record: WorkstationRecord,
  identity: Identity,
  programs: Programs,
): void {
  writePrivateFile(files.config, withPrograms(renderConfig(files, record, identity), programs));
}

export function updatePrograms({ config }: WorkstationFiles, programs: Programs): void {
  const before = readFileSync(config, "utf8");
  const after = withPrograms(before, programs);
  if (after !== before) writePrivateFile(config, after);
}

function renderConfig(
  files: WorkstationFiles,
  { flags = {}, reserve }: WorkstationRecord,
  { name, owner }: Identity,
): string {
  const initial: OracleConfigInput = {
    network: files.network,
    stateDir: files.state,
    keystore: files.keystore,
    passwordFile: files.password,
    owner,
    provider: "workstation",
    rates: DEFAULT_RATES,
    // Members open the app on localhost, from where plain WebSockets work. So no UDP port for WebRTC is needed.
    listen: announceAddressesOf("0.0.0.0"),
    maxIdleGpuMemory: DESKTOP_GPU_MEMORY,
    diskReserve: `${Math.ceil(reserve.diskBytes / 2 ** 30)}Gi`,
    // `withPrograms` fills these in, below their descriptions.
    kubeconfig: "",
    agentImage: `localhost/agent@sha256:${"0".repeat(64)}`,
    links: {},
  };
  const isNew = !existsSync(files.config);
  const { rates } = isNew ? parseConfig(initial) : loadConfig(files.config, {});
  const document = parseDocument(
    isNew ? configText(oracleConfigSchema, initial) : readFileSync(files.config, "utf8"),
  );
  if (name !== undefined) document.set("provider", name);
  if (flags.address !== undefined) document.set("announce", announceAddressesOf(readHost(flags.address)));
  if ((flags.gpuRate ?? flags.cpuRate) !== undefined)
    document.set("rates", decimalPrices({ ...rates, ...ratesOf(flags) }));
  return document.toString({ lineWidth: 0 });
}

function withPrograms(text: string, { kubeconfig, agentImage, linksProgram }: Programs): string {
  const document = parseDocument(text);
  document.set("kubeconfig", kubeconfig);
  document.set("agentImage", agentImage);
  document.setIn(["links", "program"], linksProgram);
  return document.toString({ lineWidth: 0 });
}

function ratesOf({ gpuRate, cpuRate }: SettingFlags): { gpuHour?: bigint; vCpuHour?: bigint } {
  const read = (text: string, flag: string): bigint => {
    const rate = readRate(text, flag);
    if (rate > 0n) return rate;
    throw new DekuperError("USAGE", `${flag}: got ${text}, expected a price above zero.`);
  };
  return {
    ...(gpuRate !== undefined && { gpuHour: read(gpuRate, "--gpu-rate") }),
    ...(cpuRate !== undefined && { vCpuHour: read(cpuRate, "--cpu-rate") }),
  };
}

function readHost(text: string): string {
  const isHost = isIP(text) !== 0 || /^(?![\d.]+$)[a-z\d]([a-z\d.-]*[a-z\d])?$/i.test(text);
  if (isHost && !/^(localhost$|127\.|0\.0\.0\.0$|169\.254\.|::1?$|fe80:)/i.test(text)) return text;
  throw new DekuperError(
    "USAGE",
    `--address: got ${JSON.stringify(text)}, expected the name or address at which the lab reaches this machine.`,
  );
}
