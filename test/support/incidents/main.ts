/**
 * `main.ts SCENARIO [FILE]` runs a scenario beside a healthy installation. It prints the log of the affected daemons, and
 * writes each `DrillResult` as JSON. It replaces the clock of this process, so it needs a process of its own.
 */
import { writeFileSync } from 'node:fs';
import { prometheusReleasesUnderTest } from '../../../tools/programs.ts';
import { installClock, jumpTo, MINUTE_MS, START_MS } from '../../../tools/soak/year/clock.ts';
import { extendTimeouts } from '../../../tools/soak/year/timeouts.ts';
import { createInstallation, type Installation, waitForRole } from './installation.ts';
import { batchesOf, type DrillResult, outcomeOf } from './outcome.ts';
import { Recorder } from './recorder.ts';
import { replay } from './replay.ts';
import { type Scenario, type ScenarioName, SCENARIOS } from './scenarios.ts';

const FIRST_MINUTE = 50;
const HEALTHY_MINUTES = 5;
/** Longer than the longest delay of a notification, and than the time to the next hourly backup and doctor run. */
const AFTERMATH_MINUTES = 80;

async function runDrill({ layout, run }: Scenario): Promise<DrillResult[]> {
  await using affected = await createInstallation('affected', layout);
  await using healthy = await createInstallation('healthy', {});
  installClock();
  extendTimeouts();
  jumpTo(START_MS + FIRST_MINUTE * MINUTE_MS);
  await Promise.all([startDaemons(affected), startDaemons(healthy)]);

  const time = new Recorder([affected, healthy]);
  const mark = () => ({ minute: time.minute, calls: affected.webhookCalls.length });
  await time.pass(HEALTHY_MINUTES);
  const begin = mark();
  const repair = await run(affected, time);
  const repaired = mark();
  await repair?.();
  await time.pass(AFTERMATH_MINUTES, 5);

  for (const line of affected.daemons.flatMap(({ log }) => log)) process.stdout.write(line);
  const incident = repair && { begin, repaired, endMinute: time.minute };
  return prometheusReleasesUnderTest().map((release) => {
    const alerts = replay(time.scrapes, release);
    return { outcome: outcomeOf({ affected, healthy, alerts, incident }), batches: batchesOf(alerts) };
  });
}

async function startDaemons({ daemons }: Installation): Promise<void> {
  for (const [index, daemon] of daemons.entries()) {
    await daemon.start();
    await waitForRole(daemon, index === 0 ? 'leader' : 'standby');
  }
}

const [name, file = process.stdout.fd] = process.argv.slice(2);
const results = await runDrill(SCENARIOS[name as ScenarioName]);
writeFileSync(file, `${JSON.stringify(results)}\n`);
// The extended timers of finished calls would keep the process alive.
process.exit(0);
