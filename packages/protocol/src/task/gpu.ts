import { unreadable } from "../base/units.ts";

/** Words of a product label that do not identify the GPU's model. */
const IGNORED_LABEL_WORDS =
  /^(nvidia|tesla|quadro|geforce|shared|sxm\d*|pcie|nvl|hbm\w*|\d+gb|generation|(server|workstation|max|q)|edition)$/i;

/**
 * Returns the short name of a GPU, which task files use: `H100` for NVIDIA's label `NVIDIA-H100-80GB-HBM3`, `RTX-4090` for
 * `NVIDIA-GeForce-RTX-4090`, `A100-MIG-1g.5gb` for a slice. Leaves short names and empty strings unchanged.
 */
export function gpuModelOf(product: string): string {
  const [whole = "", slice] = product.split(/-MIG-/i);
  const words = whole.split(/[-_\s]+/).filter((word) => word !== "" && !IGNORED_LABEL_WORDS.test(word));
  const name = words.join("-") || whole;
  return slice === undefined ? name : `${name}-MIG-${slice.replace(/-SHARED$/i, "")}`;
}

/** GPUs that a task asks for. */
export interface GpuWish {
  /** The number of GPUs per worker. */
  readonly count: number;
  /** The acceptable models, such as `H100 or A100 80GB+`. An empty string accepts any. See `isGpuWanted`. */
  readonly model: string;
}

const EXPECTED_GPU_TEXT = "GPUs such as 1, H100, 8x H100, 24GB+ or [H100, A100]";
/** Maximum length of a GPU request, in characters. */
const MAX_GPU_REQUEST_LENGTH = 2048;
const MODEL_SEPARATOR = " or ";
/** Maximum number of GPUs. A higher number is the name of a model, such as `4090`. */
const MAX_GPUS = 1024;
/** Matches a leading GPU count, as in `8x H100`, `8 H100` or `8x`. */
const LEADING_COUNT_PATTERN = /^(\d{1,4})(?:\s*x\s*|\s+(?=[a-z]))/i;
/** Matches a number that may name a model, because no other model follows it, as in `3090 Ti` or `4090 x2`. */
const LEADING_MODEL_PATTERN = /^\d{4}(?=\s+(?:x\s*\d+$|(?!x\b|gpus?\b)[a-z]+\b(?!.*\d{3})))/i;
/** Matches a trailing GPU count, as in `H100:8` or `H100 x8`. */
const TRAILING_COUNT_PATTERN = /(?::|\s+x)\s*(\d{1,4})$/i;
/** Matches GPU memory such as `80GB`, `24GB+` or `24GB..`, alone or after a model name. */
const GPU_MEMORY_PATTERN = /(^|[-_\s:(])(\d{1,4})\s*gi?b?(?:\+|\.\.)?\)?(?=$|[-_\s:])/i;

/**
 * Reads `8`, `H100`, `8x H100`, `H100:8`, `24GB+`, `A100 80GB`, and several kinds as a list or with `or` between them. Kinds can also
 * be product labels, such as `NVIDIA-H100-80GB-HBM3`. Throws `UNIT_INVALID`.
 */
export function parseGpu(request: string | number | readonly string[]): GpuWish {
  if (String(request).length > MAX_GPU_REQUEST_LENGTH)
    throw unreadable(`${String(request).slice(0, 57)}...`, EXPECTED_GPU_TEXT);
  const kinds = typeof request === "object" ? request : String(request).split(/\s*(?:,|\||\bor\b)\s*/i);
  const read = kinds.map((kind) => parseGpuAlternative(kind.trim()));
  const [count = 1, ...others] = new Set(read.flatMap((kind) => kind?.count ?? []));
  const models = read.flatMap((kind) => (kind?.model ? [kind.model] : []));
  const isAny = models.length < read.length;
  if (read.includes(undefined) || others.length > 0 || count > MAX_GPUS || (isAny && read.length > 1))
    throw unreadable(String(request), others.length > 0 ? "the same number of each kind" : EXPECTED_GPU_TEXT);
  return { count, model: count === 0 ? "" : [...new Set(models)].join(MODEL_SEPARATOR) };
}

function parseGpuAlternative(text: string): { count?: number; model: string } | undefined {
  if (text === "") return undefined;
  if (/^(none|no|false)$/i.test(text)) return { count: 0, model: "" };
  if (/^(any|yes|true)$/i.test(text)) return { model: "" };
  if (/^\d{1,4}$/.test(text) && Number(text) <= MAX_GPUS) return { count: Number(text), model: "" };
  const beginsWithModel = Number(LEADING_MODEL_PATTERN.exec(text)?.[0]) > MAX_GPUS;
  const [counted, count] = (beginsWithModel ? null : LEADING_COUNT_PATTERN.exec(text)) ??
    TRAILING_COUNT_PATTERN.exec(text) ?? ["", undefined];
  const kind = text.replace(counted, "").trim();
  const isSlice = /-MIG-/i.test(kind);
  const [, , memory] = (!isSlice && GPU_MEMORY_PATTERN.exec(kind)) || [];
  const name = (isSlice ? kind : kind.replace(GPU_MEMORY_PATTERN, "$1")).replace(
    /^[-_\s:(]+|[-_\s:(]+$/g,
    "",
  );
  // Every GPU model name contains a digit, except for some of NVIDIA's TITANs.
  const isProduct = name === "" || /^\d{3,4}$/.test(name) || /[a-z].*\d|\d.*[a-z]|titan/i.test(name);
  if (!isProduct || !(name === "" || /^(?!.*\.\.)[a-z0-9][a-z0-9 ._-]{0,62}$/i.test(name))) return undefined;
  const model = [gpuModelOf(name), memory && `${memory}GB+`].filter(Boolean).join(" ");
  return { model, ...(count === undefined ? {} : { count: Number(count) }) };
}

/** A kind of GPU that a machine has. */
export interface GpuKind {
  /** Short name, see `gpuModelOf`. */
  readonly gpuModel: string;
  /** The memory of each GPU, if the provider reports it. */
  readonly gpuMemoryMiB?: number | undefined;
  /** The compute capability, such as 8.9, if the provider reports it. */
  readonly capability?: number | undefined;
  /** True if the GPU is only scheduled and billed, and no device exists. */
  readonly isSimulated?: boolean | undefined;
  /** True if only a request that names the model gets this GPU. */
  readonly isByNameOnly?: boolean | undefined;
}

/**
 * Tells whether a GPU satisfies a task's requested `model`. Case and spaces are ignored, and so are words that do not tell products
 * apart: `4090` matches `RTX-4090`, and `B300` matches `B300-AC`, but `3090` does not match `RTX-3090-Ti`. `24GB` is the size that
 * a card is sold with. A MIG slice, or a GPU that `isByNameOnly`, matches only if the task names it.
 */
export function isGpuWanted(model: string, { gpuModel, gpuMemoryMiB = 0, isByNameOnly }: GpuKind): boolean {
  return model.split(MODEL_SEPARATOR).some((kind) => {
    const { name, gigabytes } = splitGpuRequest(kind);
    const isNamed =
      name === "" ? !isByNameOnly && !/-MIG-/i.test(gpuModel) : omittedWords(name, gpuModel) !== undefined;
    return isNamed && mostGigabytes(gpuMemoryMiB) >= gigabytes;
  });
}

/** Splits one alternative of a request, such as `A100 80GB+`. What it leaves open is an empty name, or 0. */
export function splitGpuRequest(kind: string): { readonly name: string; readonly gigabytes: number } {
  const [, name = "", memory = "0"] = /^(.*?) ?(?:(\d+)GB\+)?$/.exec(kind) ?? [];
  return { name, gigabytes: Number(memory) };
}

/** Returns how many of a model's last words `name` leaves out, or undefined if it names another product. */
export function omittedWords(name: string, gpuModel: string): number | undefined {
  const wanted = normalizeModelName(name);
  const [whole = "", slice] = gpuModel.split(/-MIG-/i);
  const words = whole.split(/[-_\s]+/);
  const { at, count } = optionalWordsOf(words);
  for (let omitted = 0; omitted <= count; omitted++) {
    const kept = words.toSpliced(at + count - omitted, omitted).join("");
    if (normalizeModelName(slice === undefined ? kept : `${kept}MIG${slice}`) === wanted) return omitted;
  }
  return undefined;
}

/** Matches a word that marks a smaller product in any series: a mobile chip, or a virtual GPU's profile such as `4Q`. */
const VARIANT_WORD = /^(laptop|mobile|embedded|design|sff|[a-z]|\d+[a-fh-z])$/i;

/** Finds the words that a request may leave out. It goes by how NVIDIA builds names, so it needs no list of cards. */
function optionalWordsOf(words: readonly string[]): { readonly at: number; readonly count: number } {
  const at = words.findIndex((word) => /\d/.test(word)) + 1;
  const [product, suffixes] = [words.slice(0, at).join(" "), words.slice(at)];
  // A data centre card's first word is the whole product, as in A10G or L40S. Further words describe its board or cooling.
  if (/^[a-z]{1,2}\d+[a-z]?$/i.test(product) && !suffixes.some((word) => VARIANT_WORD.test(word)))
    return { at, count: suffixes.length };
  // Every RTX PRO has its architecture after its number.
  if (/^rtx pro /i.test(product) && suffixes[0] !== undefined && !VARIANT_WORD.test(suffixes[0]))
    return { at, count: 1 };
  // In other series, any suffix makes another product: Ti, SUPER, D, Ada.
  return { at, count: 0 };
}

const normalizeModelName = (model: string): string =>
  model
    .toLowerCase()
    .replace(/[^a-z0-9.]/g, "")
    .replace(/^[rg]tx|(?<=.)gpu$/g, "");

/** ECC and firmware reserve memory, so a "24 GB" card can report up to 1 % less than 24 billion bytes. */
const MIN_BYTES_PER_GB = 0.99e9;

/** Returns the largest size in GB that a GPU satisfies. */
const mostGigabytes = (mib: number): number => Math.floor((mib * 2 ** 20) / MIN_BYTES_PER_GB);

/** Estimates the size that a GPU is sold with, in GB. A request for that size matches the GPU. */
export function advertisedGpuGb(mib = 0): number {
  const [binary, decimal, most] = [
    Math.ceil(mib / 1024),
    Math.round((mib * 2 ** 20) / 1e9),
    mostGigabytes(mib),
  ];
  // Clouds' labels convert the advertised size as if it were decimal.
  if (Math.abs(mib - (decimal * 1e9) / 2 ** 20) < 1) return decimal;
  // Large cards come in odd sizes, such as 94 and 141. Smaller ones lose up to 1/16 of a round size to ECC.
  const round =
    binary <= 80 ? 4 * Math.ceil(binary / 4) : binary % 4 !== 0 && decimal % 32 === 0 ? decimal : binary;
  return round <= most ? round : Math.min(binary, most);
}
