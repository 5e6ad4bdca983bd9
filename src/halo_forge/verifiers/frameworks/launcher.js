// Runs a script with jest or mocha, and prints the marker if it passes: node -e LAUNCHER FRAMEWORK MARKER FILE REPORT
const [framework, marker, file, report] = process.argv.splice(1);
const write = process.stdout.write.bind(process.stdout), exit = process.exit.bind(process);

// NODE_PATH leads through the framework's executable to the global packages, and node does not normalise it.
process.env.NODE_PATH = require('node:path').resolve(process.env.NODE_PATH);
require('node:module')._initPaths();

// The answer shares these with the tests.
Object.freeze(require('node:assert'));
Object.freeze(require('node:assert').strict);

// Since version 5, chai is one ES module, which jest and older versions of node cannot require. They get a CommonJS copy.
function convertChai() {
    const fs = require('node:fs'), folder = `${process.env.NODE_PATH}/chai`;
    if (!/['"]chai['"]/.test(fs.readFileSync(file, 'utf8')) || !fs.existsSync(folder)) return;
    const { type, main } = require(`${folder}/package.json`);
    if (type !== 'module') return;

    const exported = (_, names) => `module.exports = {${names.replace(/(\w+) as (\w+)/g, '$2: $1')}}`;
    const source = fs.readFileSync(`${folder}/${main}`, 'utf8').replace(/^export \{([^}]*)\}/m, exported);
    fs.mkdirSync('node_modules');
    fs.writeFileSync('node_modules/chai.js', `'use strict'; ${source}`);
}
convertChai();

function end(hasPassed) {
    if (hasPassed) write(`${marker}\n`);
    exit(hasPassed ? 0 : 1);
}

if (framework === 'jest') {
    // The script is CommonJS already, so Babel is not needed.
    const config = JSON.stringify({ testRegex: `${file.slice(1)}$`, transform: {} });
    const options = { config, runInBand: true, watchman: false, silent: true, json: true, outputFile: report };
    require('jest').runCLI(options, ['.']).then(({ results }) => end(results.success));
} else {
    const loaded = require('mocha'), Mocha = loaded.Mocha ?? loaded;
    const mocha = new Mocha({ reporter: 'xunit', reporterOptions: { output: report } });
    mocha.addFile(file).run((failures) => end(failures === 0));
}
