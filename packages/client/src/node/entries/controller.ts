export { runController } from "../controller.ts";
