import { describeStockKernel } from "./stock-kernel.ts";

await describeStockKernel(13, /^6\.12\./);
