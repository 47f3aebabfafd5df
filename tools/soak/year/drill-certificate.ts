/** Stands in for drill/scratch-etcd.ts, because TLS checks the certificate of a drill against the real time. */
import { createDrillCertificate as createAt } from '../../../src/drill/scratch-etcd.ts';
import { realNow } from './clock.ts';

export const createDrillCertificate: typeof createAt = () => createAt(new Date(realNow()));
