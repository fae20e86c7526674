/** A card of the stand-in driver. */
export interface StandInCard {
  readonly name: string;
  /** 0 means unified memory, whose size the driver does not report. */
  readonly memoryMiB: number;
  /** The compute capability, such as 8.9. */
  readonly capability: number;
  /** Default: 0. */
  readonly usedMiB?: number;
  /** The number in the name of its device file. Default: its index. */
  readonly minor?: number;
  /** The current and the default power limit. Without them, the card supports neither these nor `clockReasons`. */
  readonly watts?: { readonly limit: number; readonly default: number };
  /** NVML's bit mask of the reasons for lowered clocks. */
  readonly clockReasons?: number;
}

export const RTX_4090: StandInCard = { name: "NVIDIA GeForce RTX 4090", memoryMiB: 24_564, capability: 8.9 };
export const V100: StandInCard = { name: "Tesla V100-SXM2-32GB", memoryMiB: 32_768, capability: 7 };
export const T4: StandInCard = { name: "Tesla T4", memoryMiB: 15_360, capability: 7.5 };
export const H100: StandInCard = { name: "NVIDIA H100 80GB HBM3", memoryMiB: 81_559, capability: 9 };
export const RTX_5090: StandInCard = { name: "NVIDIA GeForce RTX 5090", memoryMiB: 32_607, capability: 12 };
export const T400: StandInCard = { name: "NVIDIA T400", memoryMiB: 2_048, capability: 7.5 };

/** The UUID of the card at an index of the machine's list. */
export const uuidOf = (index: number): string =>
  `GPU-5ca1ab1e-0000-4000-8000-${String(index).padStart(12, "0")}`;
