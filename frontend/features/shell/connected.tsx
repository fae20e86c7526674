import { interpretSchemas } from "@dekuper/protocol";
import dynamic from "next/dynamic";
import { useRouter } from "next/router";
import type { ReactNode } from "react";
import { createPortal } from "react-dom";
import { ErrorBoundary } from "../../ui/error-boundary.tsx";
import { Notice } from "../../ui/notice.tsx";
import { useKeyExposureCheck } from "../account/use-origin-check.ts";
import { KeyProvider, useKey } from "../key/key-provider.tsx";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { MarketProvider } from "../market/market-provider.tsx";
import { NetworkCheck } from "../market/network-check.tsx";
import { NetworkProvider } from "../network/network-provider.tsx";
import { ConnectionsProvider } from "../peers/links-provider.tsx";
import { StorageNotice } from "../storage/storage-notice.tsx";
import { SupervisionProvider } from "../supervisor/supervision-provider.tsx";
import { HEADER_TOOLS_ID } from "./app-shell.tsx";
import { HeaderTools } from "./header-tools.tsx";

interpretSchemas();

const BackgroundSupervisor = dynamic(async () => (await import("./background.tsx")).Background);
const IncomingTokensBanner = dynamic(async () => (await import("../account/arrival.tsx")).ArrivalAbovePage);
const InterruptedPayments = dynamic(
  async () => (await import("../account/interrupted-payments.tsx")).InterruptedPayments,
);
const RotationAlert = dynamic(async () => (await import("../account/rotation-alert.tsx")).RotationAlert);

/** Provides the network, key, market, peer connections and supervisor to pages. It stays mounted during navigation. */
export function Connected({ children }: { children: ReactNode }) {
  // Prevent clickjacking in code, because a security policy inside the page cannot forbid framing.
  if (window.top !== window)
    return <Notice tone="warning">This app does not work inside another page.</Notice>;
  if (!isSecureContext)
    return (
      <Notice tone="warning">
        This app needs https, because browsers offer encryption only to secure pages.
      </Notice>
    );
  return (
    <NetworkProvider>
      <KeyProvider>
        <MarketProvider>
          <ConnectionsProvider>
            <SupervisionProvider>
              <PageWithNotices>{children}</PageWithNotices>
            </SupervisionProvider>
          </ConnectionsProvider>
        </MarketProvider>
      </KeyProvider>
    </NetworkProvider>
  );
}

function PageWithNotices({ children }: { children: ReactNode }) {
  const tools = document.getElementById(HEADER_TOOLS_ID);
  const { key } = useKey();
  const step = useRotationStep();
  useKeyExposureCheck();
  return (
    <>
      {tools && createPortal(<HeaderTools />, tools)}
      <NetworkCheck />
      <StorageNotice />
      {key && <InterruptedPayments />}
      {key && (step ? <RotationAlert step={step} /> : <IncomingTokensBanner />)}
      <ErrorBoundary key={useRouter().pathname}>{children}</ErrorBoundary>
      {key && <BackgroundSupervisor />}
    </>
  );
}
