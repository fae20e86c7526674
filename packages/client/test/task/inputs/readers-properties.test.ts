import { describeReaders } from "../../readers-properties.ts";

describeReaders({ taskFiles: 400, envFiles: 80, values: 40 });
