// Internal: files and processes, for all of our programs on Node. Set-up loads this before `npm ci`, so it imports no package.
export { writeFileAtomically, writeFileAtomicallyAsync } from "./atomic-write.ts";
export { acquireLock, type Lock, LockHeldError, type LockHolder, lockHolder } from "./lock.ts";
export { isWithin } from "./paths.ts";
export { bootId, readOfProcess, startTicksOf, stateOf } from "./proc.ts";
export { identify, isAlive, livingProcessIn, type ProcessIdentity } from "./processes.ts";
export { signalProcess, stopChild, terminate } from "./signals.ts";
