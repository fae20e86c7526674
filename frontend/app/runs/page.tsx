import type { Metadata } from "next";
import { RunList } from "../../features/run/run-list.tsx";

export const metadata: Metadata = { title: "My runs" };

export default function Page() {
  return <RunList />;
}
