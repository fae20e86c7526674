/** The shared code that needs Node. */

export { holdDataChannels } from "./data-channels.ts";
export { containsAddress, toBlockList, toCidr } from "./ip-ranges.ts";
export { encryptKeystore, LIGHT_SCRYPT, readKeystore, writeKeystore } from "./keystore.ts";
export { proxyEnvOf, useProxy } from "./proxy.ts";
export { closedAddresses, isPublicAddress } from "./public-addresses.ts";
export {
  findImage,
  labRegistryFetch,
  type RegistryFetch,
  type RegistryImage,
  readImageConfig,
  registryOf,
  resolveImage,
} from "./registry.ts";
export {
  type ListedFile,
  listedFileSchema,
  listingHeadSchema,
  RUN_FILE_VERSION,
  runFileSchema,
} from "./run-files.ts";
export { openInThread, threadSealer } from "./seal-threads.ts";
export { Secret } from "./secret.ts";
