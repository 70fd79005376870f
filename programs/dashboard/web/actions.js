// The dialog of an action: its form, then what it would do, then how far it is.
import { h, redraw } from './dom.js';
import { ask, live, pause, unreachable } from './api.js';
import { button, check, choice, closeDialog, failure, field, form, openDialog, reportIfClosed, reveal } from './parts.js';
import { t, phrase, whole } from './words.js';

const groups = () => live.picture.groups.map((g) => [g.name, g.name]);
const masters = (fits = () => true) => live.picture.nodes.filter((n) => n.role === 'master' && fits(n))
  .map((n) => [n.address, `${n.address} · ${t('count.slots', whole(n.slotCount ?? 0))}`]);
const servers = () => live.picture.nodes.filter((n) => n.role === 'master' || n.role === 'replica').map((n) => [n.address, `${n.address} · ${t(`role.${n.role}`)}`]);

// The forms by action. An action without one begins with its plan.
const forms = {
  add(r) {
    const p = live.picture;
    const roles = ['replica', p.cluster && 'master', p.groups.some((g) => g.sentinels.length) && 'sentinel'].filter(Boolean);
    return [h('p.quiet', t('form.add')), field(t('column.address'), r, 'address', { required: true, placeholder: '10.0.0.4:6379' }),
      choice(t('column.role'), r, 'role', roles.map((role) => [role, t(`role.${role}`)])), r.role !== 'master' && choice(t('form.group'), r, 'group', groups())];
  },
  move(r) {
    const from = choice(t('form.from'), r, 'node', masters((n) => n.slotCount));
    r.to ??= masters((n) => n.address !== r.node)[0]?.[0];
    return [from, choice(t('form.to'), r, 'to', masters()), field(t('form.slots'), r, 'slots', { type: 'number', min: 1, max: 16384, required: true })];
  },
  balance: (r) => choice(t('form.by'), r, 'by', [['slots', t('slots')], ['keys', t('figure.keys')], ['bytes', t('figure.memory')], ['requests', t('figure.requests')]]),
  repair: (r) => [h('p.quiet', t('form.repair')), check(t('form.abandon'), r.abandon === 'yes', (on) => { r.abandon = on ? 'yes' : ''; }, 'abandon')],
  setting: (r) => [field(t('column.setting'), r, 'name', { required: true, placeholder: 'maxmemory' }), field(t('column.value'), r, 'value'),
    choice(t('form.where'), r, 'node', [['', r.like ? t('form.like', r.like) : t('form.everywhere')], ...servers()])],
  purge: (r) => field(t('form.prefix'), r, 'prefix', { required: true }),
};

// The fields of a request that mean a shard, and name it by the address of its master.
const shardFields = { move: ['node', 'to'], add: ['group'] };

// followFailovers keeps these fields at their shards. seen has the group that each field has named in an earlier picture.
function followFailovers(request, seen) {
  for (const name of shardFields[request.action] ?? []) {
    const old = live.byAddress.get(request[name]);
    const hasReplaced = (n) => n?.role === 'master' && (old?.master === n.address || (n.slotCount > 0 && !old?.slotCount));
    const successor = seen[name]?.master === request[name] && seen[name]?.replicas.find((address) => hasReplaced(live.byAddress.get(address)));
    if (successor) request[name] = successor;
    const group = live.picture.groups.find((g) => g.master === request[name]);
    if (group?.replicas.length) seen[name] = group; // during a failover, a master may be shown without its replicas for a moment
  }
}

// The manager's own output is for those who know the command line, and for failures.
const output = (text, open = false) => text && h('details', { open }, h('summary', t('job.output')),
  h('div.output', { tabindex: 0, role: 'region', 'aria-label': t('job.output') }, h('pre', { dir: 'ltr' }, text)));

function jobView(s) {
  const { job } = s;
  return h('div', { key: 'job' },
    h('ol.steps', job?.steps?.map((step) => h('li', phrase(step)))), output(job?.output, Boolean(job?.failed)),
    h('div', { role: 'status' }, job && !job.runs && !job.failed && h('p.done', { mount: reveal }, t('job.done')), job?.runs && h('progress', { 'aria-label': t('job.working') })),
    failure(s.error ?? job?.failed),
    h('div.buttons', job?.runs && button(t('stop'), () => { s.stop = true; poll(s).catch(() => {}); }), // watch repeats it, and shows errors
      button(t('close'), closeDialog, { class: 'main', mount: (e) => e.focus() })));
}

// poll asks how far an action is. It repeats a request to stop until one has arrived.
async function poll(s) {
  const stop = Boolean(s.stop);
  const job = await ask('job', { id: s.id, stop });
  if (stop) s.stop = false;
  return job;
}

// watch follows the action s.id to its end, also while the dashboard is unreachable. own is its dialog.
async function watch(s, own, ended) {
  for (;; await pause(300)) {
    try {
      s.job = await poll(s);
      s.error = null;
      if (s.job.runs) continue;
      ended?.();
    } catch (error) {
      s.error = error;
      if (unreachable(error)) continue;
      s.job = s.job && { ...s.job, runs: false, failed: error };
    }
    reportIfClosed(own, s.error ?? s.job.failed, s.id);
    return;
  }
}

export function showJob() {
  const s = { id: live.picture.job.id };
  watch(s, openDialog(t(`action.${live.picture.job.action}`), () => jobView(s)));
}

// Apply may appear under a pointer that is about to click, so it is disabled at first.
const unreadMs = 700;

function begin(given, ended) {
  const request = { ...given };
  const s = { plan: null, runs: false, busy: false, error: null };
  const attempt = (work) => async () => {
    if (s.busy || s.runs) return;
    Object.assign(s, { busy: true, error: null });
    try { await work(); } catch (error) { s.error = error; }
    s.busy = false;
  };
  const plan = attempt(async () => {
    s.plan = null;
    const made = await ask('plan', request);
    s.plan = made;
    pause(unreadMs).then(() => { s.read = made; redraw(); });
  });
  const force = (on) => {
    request.force = on ? 'yes' : undefined;
    return plan();
  };
  const back = () => {
    Object.assign(s, { plan: null, error: null });
    request.force = undefined; // the risks that were accepted are those of this plan
  };
  const run = attempt(async () => {
    try {
      s.id = (await ask('run', { id: s.plan.id })).id;
    } catch (error) {
      s.runs = unreachable(error); // the request may have arrived
      const told = s.runs ? { key: 'job.unknown' } : error;
      reportIfClosed(own, told);
      throw told;
    }
    s.runs = true;
    watch(s, own, ended);
  });
  const fields = forms[request.action];
  const seen = {};
  if (!fields) plan();
  const own = openDialog(t(`action.${request.action}`), () => {
    if (s.runs) return jobView(s);
    const cancel = button(t('cancel'), closeDialog);
    followFailovers(request, seen);
    if (!s.plan) {
      const inputs = fields?.(request);
      followFailovers(request, seen); // the form has set its defaults
      return form(plan, inputs, s.busy && h('progress', { 'aria-label': t('job.working') }), failure(s.error),
        h('div.buttons', cancel, h('button.main', t('plan.show'))));
    }
    // Once the request to run is sent, closing the dialog cancels nothing.
    if (s.busy) return h('div', { key: 'starting' }, h('progress', { 'aria-label': t('job.working') }), h('div.buttons', button(t('close'), closeDialog)));
    // The focus is on the plan, not on its button: a second Enter must not carry it out unread.
    return h('div', { key: s.plan, tabindex: -1, mount: (e) => e.focus() }, h('p', t('plan.will')),
      h('ol.steps', s.plan.steps.map((step) => h('li', phrase(step)))),
      s.plan.changes && h('ul.steps.changes', s.plan.changes.map((change) => h('li', phrase(change)))),
      s.plan.risks?.map((risk) => h('p.risk', phrase(risk))), s.plan.counted && h('p.quiet', t('plan.counted')),
      s.plan.remedies?.map((remedy) => h('p', phrase(remedy))),
      (s.plan.remedies || request.force) && check(t('form.force'), Boolean(request.force), force, 'force'),
      output(s.plan.dryRun, request.action === 'spread'), failure(s.error),
      h('div.buttons', cancel, fields && button(t('plan.back'), back),
        s.error ? button(t('plan.show'), plan, { class: 'main' }) : button(t('plan.run'), run, { class: s.plan.risks ? 'grave' : 'main', disabled: s.read !== s.plan || Boolean(s.plan.refused) })));
  });
}

// actionButton opens the dialog of an action. request has the fields that are known already; ended is called when the action has run.
export function actionButton(request, more = {}, label = null, ended = null) {
  const named = request.action === 'setting' && request.name ? t('action.set', request.name)
    : request.abandon ? t('action.abandon')
      : request.action === 'add' && request.role ? t(`add.${request.role}`) : t(`action.${request.action}`);
  return button(label ?? `${named}…`, () => begin(request, ended), more);
}
