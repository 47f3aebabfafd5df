/** Writes the terminal picture and the screenshot in docs/images. The screenshot needs `npm run setup -- chromium`. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { listen } from '../../src/http/listener.ts';
import { acceptedHosts, probeRoutes } from '../../src/http/routes.ts';
import { silentLogger } from '../../src/telemetry/logger.ts';
import { startBrowser } from '../../test/support/browser.ts';
import { NOW, pictureModel } from './status-model.ts';
import { terminalSvg, transcriptOf } from './terminal.ts';

const DOCS = join(import.meta.dirname, '../../docs');

const transcript = transcriptOf(readFileSync(join(DOCS, 'tutorials/demo.md'), 'utf8'), 'The daemon at work');
writeFileSync(join(DOCS, 'images/daemon.svg'), terminalSvg(transcript));

const source = {
  ready: () => ({ ready: true, reasons: [], clusters: {} }),
  metrics: () => Promise.resolve({ contentType: 'text/plain', body: '' }),
  page: pictureModel,
};
const handler = probeRoutes(source, { hosts: acceptedHosts('127.0.0.1', []), details: true });
const listener = await listen({ address: { host: '127.0.0.1', port: 0 }, option: 'http.listen', handler, logger: silentLogger });
const browser = await startBrowser();
try {
  const page = await browser.newPage({ viewport: { width: 1200, height: 1560 }, deviceScaleFactor: 1.5, reducedMotion: 'reduce' });
  // With the real time, the page would mark itself as stale.
  await page.clock.install({ time: NOW });
  await page.goto(`http://127.0.0.1:${listener.address.port}/`);
  await page.screenshot({ path: join(DOCS, 'images/status-page.png') });
} finally {
  await Promise.all([browser.close(), listener.close()]);
}
