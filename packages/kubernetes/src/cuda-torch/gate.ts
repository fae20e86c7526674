/**
 * Holds back pods that have the torch image and real GPUs until that image's CUDA variant exists. The first such pod starts the
 * install, which continues if the pod goes away. Pods start before their task is ordered, so the wait and a failure cost nothing,
 * and the daemon tells the consumer what their annotations say.
 */
import { KubernetesError } from "../errors.ts";
import type { Progress } from "../progress.ts";
import type { Gpus } from "../settings.ts";
import { chooseBuild, nameOf, type TorchBuild } from "./builds.ts";

const PROGRESS = "dekuper.io/image-progress";
const ERROR = "dekuper.io/image-error";

/** Marks the daemon's test pods, which try the GPUs without torch's CUDA. */
export const TEST_POD_LABEL = { name: "dekuper.io/node", value: `0x${"0".repeat(40)}` } as const;

type Annotations = Readonly<Record<string, string>>;

/** The pod's new annotations, and its image once it may start. */
export interface GateUpdate<Image> {
  readonly annotations: Annotations;
  readonly image?: Image;
}

type Install<Image> = (build: TorchBuild, onProgress: Progress) => Promise<Image>;

export class CudaTorchGate<Image> {
  readonly #gpus: Gpus;
  readonly #install: Install<Image>;
  #latest: GateUpdate<Image> | undefined;

  constructor(gpus: Gpus, install: Install<Image>) {
    this.#gpus = gpus;
    this.#install = install;
  }

  /** Call it regularly for each waiting pod, with its annotations. Returns undefined if nothing has changed. */
  updateFor(annotations: Annotations = {}): GateUpdate<Image> | undefined {
    if (ERROR in annotations) return undefined;
    const { [PROGRESS]: shown, ...others } = annotations;
    // A failure goes to the pods that waited for it. A new pod tries again.
    if (this.#latest === undefined || (ERROR in this.#latest.annotations && shown === undefined))
      this.#begin();
    if (shown !== undefined && shown === this.#latest?.annotations[PROGRESS]) return undefined;
    return { ...this.#latest, annotations: { ...others, ...this.#latest?.annotations } };
  }

  #begin(): void {
    let build: TorchBuild;
    try {
      build = chooseBuild(this.#gpus);
    } catch (error) {
      this.#say(ERROR, (error as Error).message);
      return;
    }
    const name = nameOf(build);
    this.#say(PROGRESS, `Preparing ${name}.`);
    this.#install(build, (line) => this.#say(PROGRESS, `Installing ${name}: ${line}.`)).then(
      (image) => {
        this.#latest = { image, annotations: {} };
      },
      (error: Error) => {
        console.error(error);
        this.#say(ERROR, `installing PyTorch failed: ${causeOf(error)}`);
      },
    );
  }

  #say(annotation: string, text: string): void {
    this.#latest = { annotations: { [annotation]: text } };
  }
}

/** Returns the last of uv's chain of causes, because a refusal has room for only one line. The cluster's log has them all. */
function causeOf(error: Error): string {
  const text = String((error instanceof KubernetesError && error.details.said) || error.message);
  return text
    .replace(/^[\s\S]*^\s*(error|cause):/m, "")
    .replace(/\s+/g, " ")
    .trim();
}
