export { inferTask, type TaskRequest } from "./inference/infer-task.ts";
export { type ProjectPlace, planProject } from "./plan-project.ts";
