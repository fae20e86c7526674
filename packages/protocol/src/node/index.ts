export { encryptKeystore, readKeystore, writeKeystore } from "./keystore.ts";
export { resolveImage } from "./registry.ts";
export { Secret } from "./secret.ts";

// Internal: these serve Dekuper's own packages. Released names stay, but new programs should not use them.

/** @internal */
export { holdDataChannels } from "./data-channels.ts";
/** @internal */
export { LIGHT_SCRYPT, STANDARD_SCRYPT } from "./keystore.ts";
/** @internal */
export { guardedAgent, proxyEnvOf, useProxy } from "./proxy.ts";
/** @internal */
export { closedAddresses, isPublicAddress, openLookup } from "./public-addresses.ts";
/** @internal */
export {
  fetchPublic,
  findImage,
  labRegistryFetch,
  type RegistryAnswer,
  type RegistryFetch,
  type RegistryImage,
  readImageConfig,
  registryOf,
} from "./registry.ts";
/** @internal */
export { openInThread, threadSealer } from "./seal-threads.ts";
/** @internal */
export { Threads } from "./threads.ts";
