/**
 * Lays out the default plan: what runs, where, with what installed, and for how much. The plan aims to fit into twelve
 * lines of 80 columns, so the command, the setup and lists of files are truncated. Lines about money, secrets or access
 * outside the project are always shown in full.
 */

import type { Proposal } from "@dekuper/client";
import {
  describeCommand,
  describeSetup,
  type InputSummary,
  sanitizeForDisplay,
  secretLabelsOf,
} from "@dekuper/client/internal/tasks";
import { parseImage, privateBytesOf, type RemoteInput } from "@dekuper/protocol";
import { formatBytes, formatResources, formatSeconds, plural } from "../../output/format.ts";
import { MIN_WRAP_WIDTH } from "../../output/table.ts";
import { displayWidth } from "../../output/width.ts";
import { controllerFields } from "../../task/managed.ts";
import { shortAccessFields } from "./access-fields.ts";
import { bandwidthFields } from "./link-fields.ts";
import { chosenOffersOf } from "./offers.ts";
import { projectStorageFields } from "./project-fields.ts";
import { afterFields, resumeFields } from "./resume-messages.ts";
import { trustFields } from "./trust-fields.ts";

export type PlanField = readonly [label: string, text: string | undefined];

/** The lines available for fields in a twelve-line plan. The title takes one line, and the prompt or `next:` hint two. */
const MAX_FIELD_LINES = 9;
const MAX_PLAN_WIDTH = 80;
/** Matches paths such as `.git` that nobody expects to be uploaded, so the plan does not mention their exclusion. */
const ROUTINELY_EXCLUDED_PATHS =
  /(^|\/)(\.git|\.dekuper|__pycache__|\.?venv|node_modules|[^/]*task\.yaml)$|-([0-9a-f]{8}(-\d+)?|sweep)$/;

/** Returns the summary after the task's name in the plan's title, such as `1x H100 80GB, 8 vCPUs, 64Gi, 1h at most`. */
export function planTitleOf(found: Proposal): string {
  const { spec } = found.task;
  const needs = `${spec.resources.gpus === 0 ? "no GPU, " : ""}${formatResources(spec.resources, found.gpu)}`;
  const count = spec.minWorkers === undefined ? spec.workers : `${spec.minWorkers} to ${spec.workers}`;
  const workers =
    found.hires > 1
      ? `${chosenOffersOf(found)?.workers ?? count} workers at ${found.hires} providers`
      : `${count} workers`;
  return `${spec.workers === 1 ? needs : `${workers} with ${needs} each`}, ${formatSeconds(spec.duration)} at most`;
}

/** Returns the plan's lines about the inputs that the provider downloads, and how much is downloaded on billed time. */
export function remoteInputFields({ task }: Proposal): [PlanField, PlanField] {
  const { spec } = task;
  const paid = task.hubLogin ? 0 : privateBytesOf(spec.remoteInputs);
  return [
    [
      "fetches",
      spec.remoteInputs?.map((input) => sanitizeForDisplay(task, describeRemoteInput(input))).join(", "),
    ],
    [
      "paid time",
      paid > 0 ? `downloading ${formatBytes(paid)} of that, which needs your HF_TOKEN` : undefined,
    ],
  ];
}

function describeRemoteInput({ from, select, privateBytes, split }: RemoteInput): string {
  const { path, include, exclude } = select ?? {};
  const address = [from.replace(/([@=]\w{8})\w+$/, "$1"), path, include?.join(" and ")]
    .filter(Boolean)
    .join("/");
  const files = exclude === undefined ? address : `${address} without ${exclude.join(" and ")}`;
  const notes = [privateBytes !== undefined && "private", split !== undefined && "split"].filter(Boolean);
  return notes.length === 0 ? files : `${files} (${notes.join(", ")})`;
}

/** Returns the plan's lines about the secrets and the registry login that providers receive. */
export function secretFields({ task, hires }: Proposal): PlanField[] {
  const { spec } = task;
  const secrets = secretLabelsOf(task);
  const gets = hires > 1 ? "run's providers get" : "run's provider gets";
  return [
    ["secrets", secrets.length > 0 ? `The ${gets} ${secrets.join(", ")}` : undefined],
    ["login", spec.login && `The ${gets} ${spec.login.username}'s login for ${parseImage(spec.image).host}`],
  ];
}

/**
 * Returns the short plan's fields: the task, followed by the provider and cost in `terms`. Fields about money or secrets
 * are never truncated. `next` is the suggested command printed below the plan, whose length reduces the space available.
 */
export function shortPlanFields(
  found: Proposal,
  terms: readonly PlanField[],
  { columns = 0, next = "" }: { readonly columns?: number | undefined; readonly next?: string } = {},
): [string, string][] {
  const { task } = found;
  const { image, network } = task.spec;
  const [fetches, paidTime] = remoteInputFields(found);
  const shared = projectStorageFields(task, chosenOffersOf(found)?.chosen[0]);
  const whole = [
    paidTime,
    ...afterFields(found),
    ...resumeFields(found),
    ...shared.filter(([label]) => label !== "reuses" && label !== "cached"),
    ...shortAccessFields(task),
    ...secretFields(found),
    ...bandwidthFields(found),
    ...terms,
    ...trustFields(found),
    ...controllerFields(found),
  ].filter(fieldHasText);
  const indent = Math.max("command".length, ...whole.map(([label]) => label.length)) + 2;
  const room = Math.max(MIN_WRAP_WIDTH, Math.min(MAX_PLAN_WIDTH, columns || MAX_PLAN_WIDTH) - indent);
  const setup = summarizeSetup(describeSetup(task));
  const cuttable: PlanField[] = [
    ["setup", setup && wrapAndElide(setup, room, 1)[0]],
    [
      "unused",
      task.unusedPackageFiles?.length ? formatListToWidth(task.unusedPackageFiles, room) : undefined,
    ],
    ["uploads", task.inputFacts && describeUpload(task.inputFacts, room)],
    fetches,
    [
      "network",
      network &&
        formatListToWidth(
          network.map((host) => (host === "*" ? "all public hosts" : host)),
          room,
        ),
    ],
  ];
  const single = cuttable
    .filter(fieldHasText)
    .map(([label, text]): [string, string] => [label, truncateToWidth(text, room)]);
  const linesOf = (text: string) =>
    text.split("\n").reduce((sum, line) => sum + Math.ceil(displayWidth(line) / room), 0);
  const wraps = Math.floor(`next:${next}`.length / MAX_PLAN_WIDTH);
  const spare =
    MAX_FIELD_LINES - wraps - single.length - whole.reduce((sum, [, text]) => sum + linesOf(text), 0);
  const command = wrapAndElide(describeCommand(task), room, Math.max(1, spare));
  const images: [string, string][] =
    command.length < spare ? [["image", truncateToWidth(image.replace(/@.*/, ""), room)]] : [];
  return [
    ["command", command.join("\n")],
    ...images,
    ...single,
    ...whole.map(([label, text]): [string, string] => [label, text]),
  ];
}

const fieldHasText = (field: PlanField): field is readonly [string, string] => field[1] !== undefined;

/** Summarizes a setup script in one line: its opening comment, or else its commands joined by semicolons. */
function summarizeSetup(setup: string | undefined): string | undefined {
  const lines = setup
    ?.split("\n")
    .flatMap((line) => (/^\s*(#!|set -\w+( pipefail)?$|$)/.test(line) ? [] : line.trim()));
  const [, comment] = /^# *(\w.*)/.exec(lines?.[0] ?? "") ?? [];
  return comment ?? lines?.filter((line) => !line.startsWith("#")).join("; ");
}

function describeUpload({ files, bytes, leftOut }: InputSummary, room: number): string {
  const sent = `${plural(files, "file")}, ${formatBytes(bytes)}`;
  const excluded = leftOut.filter((path) => !ROUTINELY_EXCLUDED_PATHS.test(path));
  const start = `${sent}; excludes `;
  if (excluded.length === 0) return sent;
  const named = start + formatListToWidth(excluded, room - start.length);
  return displayWidth(named) > room ? start + plural(excluded.length, "path") : named;
}

/** Lists as many names as fit, and counts the others. */
function formatListToWidth(names: readonly string[], room: number): string {
  const wordsOf = (count: number): string =>
    `${names.slice(0, count).join(", ")}${count < names.length ? ` and ${names.length - count} more` : ""}`;
  let count = Math.min(names.length, room);
  while (count > 1 && displayWidth(wordsOf(count)) > room) count--;
  return wordsOf(count);
}

const truncateToWidth = (text: string, room: number): string =>
  displayWidth(text) > room ? `${[...text].slice(0, room - 1).join("")}…` : text;

function wrap(text: string, room: number): string[] {
  const piece = new RegExp(`.{1,${room}}(?= |$)|.{${room}}`, "gu");
  return text
    .replaceAll("\t", "  ")
    .split("\n")
    .flatMap((line) => line.match(piece)?.map((one, at) => (at > 0 ? one.trimStart() : one)) ?? []);
}

/**
 * Word-wraps text to `room` columns and at most `most` lines. A longer text loses its middle, because its start names the
 * program, and its end has the arguments that differ between runs.
 */
export function wrapAndElide(text: string, room: number, most: number): string[] {
  const lines = wrap(text, room);
  if (lines.length <= most) return lines;
  const flat = text
    .trim()
    .replace(/\s*\\\n\s*/g, " ")
    .replace(/\s*\n\s*/g, "; ");
  const [start = ""] = wrap(flat, Math.floor(room / 3));
  let end = [...flat.slice(start.length)].slice(-room * most).join("");
  if (start.length + end.length === flat.length && wrap(flat, room).length <= most) return wrap(flat, room);
  do end = end.replace(/^ *(\S+ +(?=\S)|.)/u, "");
  while (wrap(`${start} … ${end}`, room).length > most);
  return wrap(`${start} … ${end}`, room);
}
