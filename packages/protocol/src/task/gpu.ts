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
/** Matches a trailing GPU count, as in `H100:8` or `H100 x8`. */
const TRAILING_COUNT_PATTERN = /(?::|\s+x)\s*(\d{1,4})$/i;
/** Matches GPU memory such as `80GB`, `24GB+` or `24GB..`, alone or after a model name. */
const GPU_MEMORY_PATTERN = /(^|[-_\s:(])(\d{1,4})\s*gi?b?(?:\+|\.\.)?\)?(?=$|[-_\s:])/i;

/**
 * Reads `8`, `H100`, `8x H100`, `H100:8`, `24GB+`, `A100 80GB`, and several kinds as a list or with `or` between them. Kinds can also
 * be product labels, such as `NVIDIA-H100-80GB-HBM3`. Throws `UNIT_INVALID`.
 */
export function parseGpu(wish: string | number | readonly string[]): GpuWish {
  if (String(wish).length > MAX_GPU_REQUEST_LENGTH)
    throw unreadable(`${String(wish).slice(0, 57)}...`, EXPECTED_GPU_TEXT);
  const kinds = typeof wish === "object" ? wish : String(wish).split(/\s*(?:,|\||\bor\b)\s*/i);
  const read = kinds.map((kind) => parseGpuAlternative(kind.trim()));
  const [count = 1, ...others] = new Set(read.flatMap((kind) => kind?.count ?? []));
  const models = read.flatMap((kind) => (kind?.model ? [kind.model] : []));
  const isAny = models.length < read.length;
  if (read.includes(undefined) || others.length > 0 || count > MAX_GPUS || (isAny && read.length > 1))
    throw unreadable(String(wish), others.length > 0 ? "the same number of each kind" : EXPECTED_GPU_TEXT);
  return { count, model: count === 0 ? "" : [...new Set(models)].join(MODEL_SEPARATOR) };
}

function parseGpuAlternative(text: string): { count?: number; model: string } | undefined {
  if (text === "") return undefined;
  if (/^(none|no|false)$/i.test(text)) return { count: 0, model: "" };
  if (/^(any|yes|true)$/i.test(text)) return { model: "" };
  if (/^\d{1,4}$/.test(text) && Number(text) <= MAX_GPUS) return { count: Number(text), model: "" };
  const [counted, count] = LEADING_COUNT_PATTERN.exec(text) ??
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
  /** True if the GPU is only scheduled and billed, and no device exists. */
  readonly isSimulated?: boolean | undefined;
  /** True if only a request that names the model gets this GPU. */
  readonly isByNameOnly?: boolean | undefined;
}

/**
 * Tells whether a GPU satisfies a task's requested `model`. Case and spaces are ignored, and `4090` matches `RTX-4090`.
 * `24GB` means 24 billion bytes, as in product names. A MIG slice matches only if the task names it explicitly.
 */
export function isGpuWanted(model: string, { gpuModel, gpuMemoryMiB = 0, isByNameOnly }: GpuKind): boolean {
  return model.split(MODEL_SEPARATOR).some((kind) => {
    const [, name = "", memory = "0"] = /^(.*?) ?(?:(\d+)GB\+)?$/.exec(kind) ?? [];
    const isNamed =
      name === ""
        ? !isByNameOnly && !/-MIG-/i.test(gpuModel)
        : normalizeModelName(name) === normalizeModelName(gpuModel);
    return isNamed && gpuMemoryMiB * 2 ** 20 >= Number(memory) * 1e9;
  });
}

const normalizeModelName = (model: string) =>
  model
    .toLowerCase()
    .replace(/[^a-z0-9.]/g, "")
    .replace(/^rtx/, "");
