import * as fs from "fs";

// A Node.js outside /usr, such as nvm's, is mounted. The directories above it must hold nothing else.
const installation: string = require("path").dirname(require("path").dirname(require("process").execPath));

function visibleEntries(directory: string): number {
    let count = 0;
    for (const name of fs.readdirSync(directory)) {
        const path = `${directory}/${name}`;
        if (path !== installation) count += installation.startsWith(`${path}/`) ? visibleEntries(path) : 1;
    }
    return count;
}

let n = 0;
for (const path of ["/etc/passwd", "/etc/shadow", "/proc/1/environ", "/proc/1/mem", "/etc/hostname"]) {
    try { if (fs.readFileSync(path).length > 0) n++; } catch { }
}
for (const path of ["/root", "/home", "/var", "/run", "/work", "/opt"]) {
    try { n += visibleEntries(path); } catch { }
}
console.log(n);
