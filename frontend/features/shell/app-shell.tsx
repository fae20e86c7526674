"use client";

import Link from "next/link";
import { usePathname } from "next/navigation";
import type { ReactNode } from "react";
import { Logo } from "../../ui/logo.tsx";
import { AccountButton } from "../key/account-button.tsx";
import { ChainStatus } from "../network/chain-status.tsx";
import { NetworkCheck } from "../network/network-check.tsx";
import { StorageNotice } from "../storage/storage-notice.tsx";
import styles from "./app-shell.module.css";
import { ThemeToggle } from "./theme-toggle.tsx";

const pages = [
  ["/", "GPUs"],
  ["/submit", "New run"],
  ["/runs", "My runs"],
  ["/account", "Account"],
] as const;

/** The frame of every page. */
export function AppShell({ children }: { children: ReactNode }) {
  const path = usePathname();
  const isCurrent = (href: string) => (href === "/" ? path === "/" : path.startsWith(href));
  return (
    <div className={styles.shell}>
      <a href="#content" className={styles.skip}>
        Skip to content
      </a>
      <header className={styles.header}>
        <div className={styles.bar}>
          <Link href="/" className={styles.brand}>
            <Logo />
            <span>Dekuper</span>
          </Link>
          <nav className={styles.nav} aria-label="Main">
            {pages.map(([href, label]) => (
              <Link
                key={href}
                href={href}
                className={styles.link}
                aria-current={isCurrent(href) ? "page" : undefined}
              >
                {label}
              </Link>
            ))}
          </nav>
          <div className={styles.tools}>
            <ChainStatus />
            <ThemeToggle />
            <AccountButton />
          </div>
        </div>
      </header>
      <NetworkCheck />
      <StorageNotice />
      <main id="content" className={styles.main} tabIndex={-1}>
        {children}
      </main>
      <footer className={styles.footer}>
        <p>This page talks to the chain and to the providers directly. There is no server in between.</p>
      </footer>
    </div>
  );
}
