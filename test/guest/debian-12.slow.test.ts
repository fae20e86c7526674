import { describeStockKernel } from "./stock-kernel.ts";

await describeStockKernel(12, /^6\.1\./);
