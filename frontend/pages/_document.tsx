import { Head, Html, Main, NextScript } from "next/document";
import { CONTENT_SECURITY_POLICY } from "../features/shell/security.ts";

export default function Document() {
  return (
    <Html lang="en">
      <Head>
        <meta httpEquiv="Content-Security-Policy" content={CONTENT_SECURITY_POLICY} />
        <meta name="referrer" content="no-referrer" />
        <meta name="description" content="An open market of GPU clusters for AI training." />
        <meta name="theme-color" media="(prefers-color-scheme: light)" content="#f7f7f5" />
        <meta name="theme-color" media="(prefers-color-scheme: dark)" content="#0d0e10" />
        <link rel="icon" href="/icon.svg" />
        <script src="/theme.js" />
      </Head>
      <body>
        <Main />
        <NextScript />
      </body>
    </Html>
  );
}
