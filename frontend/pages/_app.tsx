import dynamic from "next/dynamic";
import "../ui/globals.css";
import { AppShell } from "../features/shell/app-shell.tsx";
import type { SitePage } from "../features/shell/site-page.ts";
import { Title } from "../ui/title.tsx";

const Connected = dynamic(async () => (await import("../features/shell/connected.tsx")).Connected, {
  ssr: false,
});

export default function App({ Component, pageProps }: { Component: SitePage; pageProps: object }) {
  const { title, className, Live, Below } = Component;
  return (
    <AppShell className={className}>
      <Title text={title} />
      <Component {...pageProps} />
      <Connected>{Live && <Live />}</Connected>
      {Below && <Below />}
    </AppShell>
  );
}
