import * as fs from "fs";

// A Node.js outside /usr, such as nvm's, is mounted, and so are the directories of the libraries that it loads. The
// directories above them must hold nothing else.
const { dirname } = require("path"), { execPath, report } = require("process");
const libraries: string[] = report.getReport().sharedObjects;
const mounted: string[] = [dirname(dirname(execPath)), ...libraries.map((file) => dirname(file))];

function visibleEntries(directory: string): number {
    let count = 0;
    for (const name of fs.readdirSync(directory)) {
        const path = `${directory}/${name}`;
        if (mounted.includes(path)) continue;
        count += mounted.some((own) => own.startsWith(`${path}/`)) ? visibleEntries(path) : 1;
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
