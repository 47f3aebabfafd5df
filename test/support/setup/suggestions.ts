/** Fails a test file whose commands have printed a suggestion that does not work. During a test, that check would delay its timers. */
import { afterAll } from 'vitest';
import { takeCollectedSuggestions } from '../suggestions/printed.ts';

afterAll(async () => {
  const printed = takeCollectedSuggestions();
  if (printed.length === 0) return;
  const { findSuggestionFaults } = await import('../suggestions/follow.ts');
  const faults = await Promise.all(printed.map(findSuggestionFaults));
  if (faults.flat().length > 0) throw new Error(faults.flat().join('\n'));
}, 120_000);
