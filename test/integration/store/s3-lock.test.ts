// @programs versitygw
import { afterAll, beforeAll } from 'vitest';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { describeObjectLock } from './object-lock.ts';

let gateway: Gateway;
beforeAll(async () => {
  gateway = await startGateway({ versioning: true });
});
afterAll(() => gateway?.stop());

describeObjectLock('VersityGW', () => gateway);
