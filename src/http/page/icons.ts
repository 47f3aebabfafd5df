import type { Verdict } from '../../doctor/types.ts';
import { html, type Html } from './html.ts';

/** Verdicts differ by label and shape as well as by color. */
export const VERDICT_LABELS: Readonly<Record<Verdict, string>> = { ok: 'healthy', unknown: 'unknown', warn: 'warning', bad: 'critical' };

/** The symbols are defined once and referenced by {@link icon}. */
export const SYMBOLS: Html = html`<svg class="symbols" aria-hidden="true">
  <symbol id="ok" viewBox="0 0 24 24">
    <circle cx="12" cy="12" r="11" />
    <path d="M6.5 12.5l3.7 3.7 7.3-8" />
  </symbol>
  <symbol id="warn" viewBox="0 0 24 24">
    <path class="shape" d="M12 1.8 23.2 21.6H.8z" />
    <path d="M12 8.6v6M12 17.6v.9" />
  </symbol>
  <symbol id="bad" viewBox="0 0 24 24">
    <path class="shape" d="M7.4 1h9.2L23 7.4v9.2L16.6 23H7.4L1 16.6V7.4z" />
    <path d="M8 8l8 8M16 8l-8 8" />
  </symbol>
  <symbol id="unknown" viewBox="0 0 24 24">
    <circle cx="12" cy="12" r="10" class="ring" />
    <path class="dark" d="M9 9.5a3 3 0 1 1 4.4 2.6c-1 .5-1.4 1-1.4 2M12 17v.6" />
  </symbol>
</svg>`;

/** An icon needs a text label next to it. */
export function icon(verdict: Verdict): Html {
  return html`<svg class="icon ${verdict}" aria-hidden="true"><use href="#${verdict}" /></svg>`;
}

const FAVICONS: Readonly<Record<Verdict, readonly [color: string, path: string]>> = {
  ok: ['#11734f', 'M9 17l5 5 10-11'],
  warn: ['#a86400', 'M16 8v10M16 22v2'],
  bad: ['#b4232a', 'M10 10l12 12M22 10l-12 12'],
  unknown: ['#566072', 'M10 16h12'],
};

/** The browser tab also shows the state. */
export function favicon(verdict: Verdict): string {
  const [color, path] = FAVICONS[verdict];
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><rect width="32" height="32" rx="8" fill="${color}"/><path d="${path}" fill="none" stroke="#fff" stroke-width="4" stroke-linecap="round"/></svg>`;
  return `data:image/svg+xml,${encodeURIComponent(svg)}`;
}
