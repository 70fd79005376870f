// Requests to the dashboard, the login, and the stream of pictures.
import { redraw } from './dom.js';

// Several dashboards may lie below different paths of one host.
const stored = `session ${location.pathname}`;

const searched = `pattern ${location.pathname}`;
const ended = `ended ${location.pathname}`;

// The session has ended just before this page was loaded, and not by logging out.
const sessionEnded = Boolean(sessionStorage.getItem(ended));
sessionStorage.removeItem(ended);

export const live = {
  picture: null,
  byAddress: new Map(),
  lost: false, // the stream has broken, and the picture is old
  session: JSON.parse(sessionStorage.getItem(stored)), // {token, user}
  asksLogin: sessionEnded,
  sessionEnded,
};

const headers = () => (live.session ? { 'Kvorum-Session': live.session.token } : {});

function setSession(session) {
  live.session = session;
  sessionStorage.removeItem(searched);
  if (session) sessionStorage.setItem(stored, JSON.stringify(session)); else sessionStorage.removeItem(stored);
}

// The pattern of the last search outlasts a reload, but not the session.
export const lastPattern = () => sessionStorage.getItem(searched) ?? '';
export const keepPattern = (pattern) => sessionStorage.setItem(searched, pattern);

// ask returns the result of a request, or throws a phrase.
export async function ask(name, body = {}, signal) {
  let response, text;
  try {
    response = await fetch(`api/${name}`, { method: 'POST', headers: { ...headers(), 'Content-Type': 'application/json' }, body: JSON.stringify(body), signal });
    text = await response.text();
  } catch {
    throw { key: 'error.network' };
  } finally {
    setTimeout(redraw); // after the caller has used the result
  }
  if (response.headers.get('Content-Type') !== 'application/json') throw { key: 'verbatim', args: [`${response.status} ${text.slice(0, 300)}`], gateway: response.status >= 500 };
  if (response.status === 401) live.asksLogin = true;
  if (!response.ok) throw JSON.parse(text).error;
  return JSON.parse(text);
}

export const unreachable = (error) => error?.key === 'error.network' || Boolean(error?.gateway);

// order is ask for a request that changes data. If its reply is lost, the request may have arrived all the same.
export const order = (...request) => ask(...request).catch((error) => { throw unreachable(error) ? { key: 'error.uncertain' } : error; });

// logIn and logOut load the page anew, so that nothing stays of what another user was allowed to see.
export async function logIn(user, password) {
  setSession(await ask('login', { user, password }));
  location.reload();
}

export async function logOut() {
  await ask('logout').catch(() => {});
  setSession(null);
  location.reload();
}

export const pause = (ms) => new Promise((resume) => { setTimeout(resume, ms); });

const silentMostMs = 5000; // a picture comes every second

// follow reads the server-sent events for ever. EventSource could not send the session's header.
export async function follow() {
  for (;; await pause(1000)) {
    const end = new AbortController();
    let watchdog = setTimeout(() => end.abort(), silentMostMs);
    try {
      const response = await fetch('api/stream', { headers: headers(), signal: end.signal });
      if (response.status === 401) {
        if (live.session) { setSession(null); sessionStorage.setItem(ended, 'yes'); location.reload(); }
        live.asksLogin = true;
        return;
      }
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      let text = '';
      for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
        const events = (text + piece.value).split('\n\n');
        text = events.pop();
        clearTimeout(watchdog);
        watchdog = setTimeout(() => end.abort(), silentMostMs);
        if (events.length) show(JSON.parse(events.at(-1).slice('data: '.length)));
      }
    } catch {
      // The page says below that it has lost the dashboard, whatever the reason.
    } finally {
      clearTimeout(watchdog);
      redraw();
    }
    live.lost = true;
  }
}

function show(picture) {
  for (const list of ['nodes', 'groups', 'problems', 'moves', 'events']) picture[list] ??= [];
  for (const group of picture.groups) { group.replicas ??= []; group.sentinels ??= []; }
  Object.assign(live, { picture, lost: false, byAddress: new Map(picture.nodes.map((n) => [n.address, n])) });
  redraw();
}
