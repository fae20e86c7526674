import { CudaTorchGate, TEST_POD_LABEL } from "../../../../packages/kubernetes/src/cuda-torch/gate.ts";
import { defaultCacheDir } from "../../../../packages/kubernetes/src/layout.ts";
import type { ObjectStore, Pod } from "../api/objects.ts";
import { gpuCountOf } from "../pods/files.ts";
import { namedGpuOf } from "../pods/gpus.ts";
import type { ClusterSettings, LightImage } from "../settings.ts";
import { ensureCudaImage } from "./cuda-torch.ts";

/** Chooses the images that a pod runs on. With real GPUs, the CUDA variant takes the place of torch's. */
export class PodImages {
  readonly #store: ObjectStore;
  readonly #images: readonly LightImage[];
  /** Set only if the GPUs are real. */
  readonly #torch: LightImage | undefined;
  readonly #gate: CudaTorchGate<LightImage>;

  constructor(store: ObjectStore, { gpus, images }: ClusterSettings) {
    this.#store = store;
    this.#images = images;
    this.#torch = gpus.real && images.find(({ name }) => name === "torch");
    this.#gate = new CudaTorchGate(gpus, (build, onProgress) =>
      ensureCudaImage(this.#torch?.folder ?? "", build, { cacheDir: defaultCacheDir(), onProgress }),
    );
  }

  /** Updates the pod's annotations and image names. Returns the images that it can use, or undefined while it must wait. */
  resolve(pod: Pod): readonly LightImage[] | undefined {
    const withTorch = pod.spec.containers.filter(({ image }) => image === this.#torch?.reference);
    const isTest = pod.metadata.labels?.[TEST_POD_LABEL.name] === TEST_POD_LABEL.value;
    if (isTest || !withTorch.some((one) => gpuCountOf(one) || namedGpuOf(one))) return this.#images;
    const update = this.#gate.updateFor(pod.metadata.annotations);
    if (update === undefined) return undefined;
    const { annotations, image } = update;
    pod.metadata.annotations = annotations;
    if (image) for (const container of withTorch) container.image = image.reference;
    this.#store.save("pods", pod);
    return image && [...this.#images, image];
  }
}
