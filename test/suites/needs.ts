/** What many suites need. */
import type { Need } from "../lib/suite.ts";

export const realPods: readonly Need[] = ["contracts", "kubernetes"];
export const lightPods: readonly Need[] = ["contracts", "light"];
/** For tasks that use fixed paths in their files, or that span providers. */
export const isolatedLightPods: readonly Need[] = [...lightPods, "user-namespaces"];
export const ownHub: readonly Need[] = [...isolatedLightPods, "root", "program:ip", "program:openssl"];
export const standInDriver: readonly Need[] = ["root", "gcc", "gcc-c23", "program:mmdebstrap"];
