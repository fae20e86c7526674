/** The shared code that needs Node. */

export { holdDataChannels } from "./data-channels.ts";
export { containsAddress, toBlockList, toCidr } from "./ip-ranges.ts";
export { encryptKeystore, LIGHT_SCRYPT, readKeystore, STANDARD_SCRYPT, writeKeystore } from "./keystore.ts";
export { guardedAgent, proxyEnvOf, useProxy } from "./proxy.ts";
export { closedAddresses, isPublicAddress, openLookup } from "./public-addresses.ts";
export {
  fetchPublic,
  findImage,
  labRegistryFetch,
  type RegistryAnswer,
  type RegistryFetch,
  type RegistryImage,
  readImageConfig,
  registryOf,
  resolveImage,
} from "./registry.ts";
export { openInThread, threadSealer } from "./seal-threads.ts";
export { Secret } from "./secret.ts";
export { Threads } from "./threads.ts";
