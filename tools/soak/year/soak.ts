/** Implements `npm run soak -- --year`. It replaces the clock of this process, so it needs a process of its own. */
import { seeded } from '../../../test/support/random.ts';
import { startGateway } from '../../../test/support/stores/s3-gateway.ts';
import { printTitle } from '../../demo/output.ts';
import { calendarOf, FULL_PACE, SHORT_PACE, TIME_ZONE } from './calendar.ts';
import { DAYS, installClock, jumpTo, signWithRealTime, START_MS } from './clock.ts';
import { incidentsOf } from './incidents.ts';
import { type Installation, INSTALLATIONS, readMonitoring } from './installations.ts';
import { Life } from './life.ts';
import { printLine, printViolations } from './output.ts';
import { createSite } from './site.ts';
import { installStandIns } from './stand-ins.ts';
import { extendTimeouts } from './timeouts.ts';

interface YearOptions {
  readonly seed: number;
  readonly short: boolean;
  /** The names of the installations; all by default. */
  readonly only: readonly string[] | undefined;
}

export async function soakYear({ seed, short, only }: YearOptions): Promise<boolean> {
  const installations = only?.map(installationNamed) ?? INSTALLATIONS;
  const calendar = calendarOf(short ? SHORT_PACE : FULL_PACE, seeded(seed));
  printTitle(`Soak of ${calendar.length} hours in ${DAYS} days; reproduce with --seed ${seed}`);
  await using gateway = await startGateway({ keepAlive: true });
  await signWithRealTime(gateway.client);
  process.env['TZ'] = TIME_ZONE;
  installClock();
  installStandIns();
  extendTimeouts();
  // A running command would take the signal for itself, and the soak would continue.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

  let total = 0;
  for (const installation of installations) {
    printTitle(installation.name);
    jumpTo(START_MS);
    await using site = await createSite(installation, gateway);
    const life = new Life(site, await readMonitoring(installation));
    const incidents = incidentsOf(installation);
    const chosen = (seed + INSTALLATIONS.indexOf(installation)) % incidents.length;
    const violations = await life.run(calendar, short ? [incidents[chosen]!] : incidents);
    printViolations(violations);
    total += violations.length;
  }
  printTitle('Results');
  printLine(`${total} violations`);
  return total === 0;
}

function installationNamed(wanted: string): Installation {
  const found = INSTALLATIONS.find(({ name }) => name === wanted);
  if (found === undefined)
    throw new Error(`there is no installation ${wanted}; choose from ${INSTALLATIONS.map(({ name }) => name).join(', ')}`);
  return found;
}
