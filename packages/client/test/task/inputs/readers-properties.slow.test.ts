import { describeReaders } from "../../readers-properties.ts";

describeReaders({ taskFiles: 3_000, envFiles: 600, values: 200 });
