/** Reports what the stores have lost. Pure. */
import type { Finding } from '../types.ts';
import type { StoresInventory } from './facts.ts';

export function evaluateLosses(inventory: StoresInventory | undefined): Finding[] {
  if (inventory === undefined) return [];
  const { damagedNewest, changeLogBreak, losses = [], verification } = inventory;
  const findings: Finding[] = [];
  // A verification reads only the copies that have the right size.
  if (damagedNewest !== undefined && !verification.failed.some(({ id }) => id === damagedNewest)) {
    const measured = `no store has intact data of the newest backup, ${damagedNewest}`;
    findings.push({ code: 'verification-failed', subject: damagedNewest, measured });
  }
  if (changeLogBreak !== undefined) {
    const { restorable, stored } = changeLogBreak;
    const measured = `changes were stored up to revision ${stored.revision}, but a missing or damaged segment ends recovery at revision ${restorable}`;
    findings.push({ code: 'changes-broken', measured });
  }
  for (const [store, own] of Map.groupBy(losses, (loss) => loss.store)) {
    const texts = own.map(({ message, foundMs }) => `${message} (found at ${new Date(foundMs).toISOString().slice(0, 19)}Z)`);
    findings.push({ code: 'backups-lost', subject: store, measured: texts.join('; ') });
  }
  return findings;
}
