import dynamic from "next/dynamic";
import { sitePage } from "../features/shell/site-page.ts";

export default sitePage({
  title: "Balance",
  Live: dynamic(async () => (await import("../features/account/account-page.tsx")).AccountPage, {
    ssr: false,
  }),
});
