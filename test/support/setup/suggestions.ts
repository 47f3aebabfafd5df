/** Fails a test file whose commands have printed a suggestion that does not work. During a test, that check would delay its timers. */
import { afterAll } from 'vitest';
import { takeCollectedSuggestions, takeProtectionFaults } from '../suggestions/printed.ts';

afterAll(async () => {
  const printed = takeCollectedSuggestions();
  const lostProtection = takeProtectionFaults();
  if (printed.length + lostProtection.length === 0) return;
  const { findSuggestionFaults } = await import('../suggestions/follow.ts');
  const faults = [...lostProtection, ...(await Promise.all(printed.map(findSuggestionFaults))).flat()];
  if (faults.length > 0) throw new Error(faults.join('\n'));
}, 120_000);
