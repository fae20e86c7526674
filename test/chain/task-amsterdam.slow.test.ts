import { describeTask } from "./task.ts";

describeTask("amsterdam");
