export { readHubLoginForInputs } from "../hub-login.ts";
export { namedPathOf } from "../inputs/named.ts";
export { indexHostsOf } from "../package-index.ts";
export { isSharedFolder, projectRootOf } from "../project-root.ts";
export { rootOf } from "../repository.ts";
