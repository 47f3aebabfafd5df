/** Stands in for drill/certificate.ts, because TLS checks the certificate of a drill against the real time. */
import { createDrillCertificate as createAt } from '../../../src/drill/certificate.ts';
import { realNow } from './clock.ts';

export const createDrillCertificate: typeof createAt = () => createAt(new Date(realNow()));
