import { createRequire } from 'node:module';
import { readFileSync } from 'node:fs';
import { chromium, type Browser, type Page } from 'playwright-core';
import { program } from '../../tools/programs.ts';

declare global {
  // The playwright-core types refer to these. TypeScript's DOM library would declare browser globals for the whole project.
  interface Node {}
  interface HTMLElement {}
  interface SVGElement {}
  interface HTMLElementTagNameMap {}
}

const require = createRequire(import.meta.url);

/** The sandbox is disabled because it does not work as root, and the pages are our own. */
export function startBrowser(): Promise<Browser> {
  return chromium.launch({ executablePath: program('chromium'), args: ['--no-sandbox'] });
}

/** Returns one sentence for each WCAG rule or axe-core best practice that the page violates. */
export async function accessibilityProblems(page: Page): Promise<string[]> {
  // evaluate() is exempt from the Content-Security-Policy, whereas a script element is not.
  await page.evaluate(readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8'));
  const { violations } = await page.evaluate<{ violations: { id: string; nodes: { html: string; failureSummary: string }[] }[] }>(
    'axe.run(document, { resultTypes: ["violations"] })',
  );
  return violations.map(({ id, nodes }) => `${id}: ${nodes.length} elements, such as ${nodes[0]?.html}: ${nodes[0]?.failureSummary}`);
}

/** Returns how many pixels the page is wider than its window. */
export function horizontalOverflow(page: Page): Promise<number> {
  return page.evaluate('document.documentElement.scrollWidth - document.documentElement.clientWidth');
}
