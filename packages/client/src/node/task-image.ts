import {
  allowRegistryHint,
  currentNetwork,
  DekuperError,
  isDekuperError,
  isImageByDigest,
  msg,
  type Network,
  parseGpu,
  type RegistryLogin,
  refreshLab,
  subject,
  type TaskFile,
} from "@dekuper/protocol";
import { labRegistryFetch, readImageConfig, registryOf, resolveImage } from "@dekuper/protocol/node";
import { cudaInConfig, cudaOfImage } from "../task/image-cuda.ts";
import { requireAvailableImage } from "../task/light-market.ts";
import { imageNameOf, imageOf } from "../task/task.ts";
import { dockerLogin } from "./docker-login.ts";

type Env = Readonly<Record<string, string | undefined>> | undefined;

interface TaskImage {
  readonly image: string;
  readonly login?: RegistryLogin;
  readonly imageCuda?: string | undefined;
}

const REFRESH_TIMEOUT_MS = 2_000;

/** Resolves the image to a digest and finds its registry login. For a tag, the registry also supplies the CUDA version. */
export async function resolveTaskImage(file: TaskFile, network: Network, env: Env): Promise<TaskImage> {
  try {
    return await resolveIn(network, file, env);
  } catch (error) {
    const { lab, deployment } = network;
    if (lab === undefined || !isDekuperError(error, "IMAGE_NOT_FOUND")) throw error;
    // The founder may have added the image or its registry a moment ago.
    const signal = AbortSignal.timeout(REFRESH_TIMEOUT_MS);
    await refreshLab({ lab, deployment }, { signal }).catch(() => undefined); // The first error says more.
    if (currentNetwork(network) !== network) return resolveTaskImage(file, currentNetwork(network), env);
    const host = hostIn(imageNameOf(file));
    if (error.details.host !== host) throw error;
    const hint = labRegistryFetch(lab, host)
      ? `Check that you are on the lab's network. If the registry has its own authority or no TLS, its founder says so with \`dekuper market allow --registry\`, and \`--ca FILE\` or \`http://${host}\`.`
      : allowRegistryHint(host);
    throw new DekuperError(error.code, error.message, { details: error.details, hint, cause: error });
  }
}

const hostIn = (reference: string): string => reference.replace(/\/.*/, "");

async function resolveIn(network: Network, file: TaskFile, env: Env): Promise<TaskImage> {
  const named = imageNameOf(file);
  requireAvailableImage(named, network);
  const isKnown = Object.hasOwn(network.images, named);
  const login = file.login && !isKnown ? await dockerLogin(registryOf(named), env) : undefined;
  const fetch = labRegistryFetch(network.lab, hostIn(named));
  const image =
    isKnown || isImageByDigest(named)
      ? imageOf(file, network)
      : await resolveImage(named, fetch, login).catch((cause) => {
          if (/[/:]/.test(named)) throw cause;
          // A single word may be a misspelt name from the network file.
          const known = Object.keys(network.images).join(", ") || "none";
          throw new DekuperError(
            "IMAGE_NOT_FOUND",
            msg`${subject("image")}there is no image ${named}, and this network only has ${known}.`,
            {
              details: { field: "image", image: named },
              hint: cause.message,
              cause,
            },
          );
        });
  const { gpu = 0, cuda = cudaOfImage(named, network) } = file.resources;
  const isAsked = !isKnown && !named.includes("@") && cuda === undefined && parseGpu(gpu).count > 0;
  const config = isAsked ? await readImageConfig(image, fetch, login) : undefined;
  return { image, ...(login && { login }), imageCuda: config && cudaInConfig(config) };
}
