/** Saves a page as a picture: `node tools/docs/screenshot.ts URL FILE`. */
import { startBrowser } from '../../test/support/browser.ts';

const [url = '', path = ''] = process.argv.slice(2);
const browser = await startBrowser();
try {
  const page = await browser.newPage({ viewport: { width: 1200, height: 1500 }, deviceScaleFactor: 1.5, reducedMotion: 'reduce' });
  await page.goto(url);
  const { height } = (await page.locator('body').boundingBox())!;
  await page.setViewportSize({ width: 1200, height: Math.ceil(height) });
  await page.screenshot({ path });
} finally {
  await browser.close();
}
