using System.Diagnostics;
using System.Globalization;
using System.Runtime.Versioning;
using System.Text;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>
/// Simulated machines with their own names, addresses and directories, for running a document's commands verbatim. Each
/// is a network and mount namespace inside a parent namespace that ends, with all its processes, when the test does.
/// Nothing is visible outside.
/// </summary>
[UnsupportedOSPlatform("windows")]
internal sealed class Machines : IDisposable
{
    private const string EndOfAnswer = "\u001e";

    private static readonly string[] ForNow = ["CLUSTERDOWN ", "TRYAGAIN ", "a voting change is already in progress"];

    private readonly string _root = Directory.CreateTempSubdirectory("machines").FullName;
    private readonly long _started = Stopwatch.GetTimestamp();
    private readonly Process _shell;

    private Machines()
    {
        // Unless already root, run as root of a user namespace.
        string[] user = Environment.UserName == "root" ? [] : ["--user", "--map-root-user"];
        ProcessStartInfo start = new("unshare",
            [.. user, "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "bash"]);
        start.Environment["ROOT"] = _root;
        start.Environment["PATH"] = $"{_root}/bin:{Environment.GetEnvironmentVariable("PATH")}:/usr/sbin:/sbin";
        if (ServerProcess.Published is not null)
            start.Environment.Remove("DOTNET_ROOT");
        _shell = ExternalProcess.StartPiped(start);
        _shell.ErrorDataReceived += (_, _) => { };
        _shell.BeginErrorReadLine();
    }

    /// <summary>A directory that all machines see, also as $ROOT.</summary>
    public string Root => _root;

    /// <summary>Shell code that precedes each typed command.</summary>
    public string Profile { get; set; } = "";

    /// <summary>Creates machines 1, 2, ... Skips the test if namespaces are unavailable.</summary>
    /// <param name="count">The number of machines.</param>
    /// <param name="address">Each machine's address.</param>
    /// <param name="names">Each machine's host names besides nodeN.example.</param>
    public static async Task<Machines> StartAsync(int count, Func<int, string> address,
        Func<int, string[]>? names = null)
    {
        foreach (string needed in (string[])["unshare", "ip", "bash", "redis-cli"])
        {
            if (InstalledProgram.Find(needed) is null && !File.Exists($"/usr/sbin/{needed}"))
                Assert.Ignore($"{needed} is not installed.");
        }

        Machines machines = new();
        string? obstacle = await machines.SetUpAsync(count, address, names ?? (_ => []));
        if (obstacle is not null)
        {
            machines.Dispose();
            Assert.Ignore($"This system lets nobody make machines: {obstacle}");
        }

        return machines;
    }

    /// <summary>Runs a line on a machine and returns its output.</summary>
    public async Task<string> TypeAsync(int machine, string command, string input = "")
    {
        string answer = await AskAsync($"machine {machine} {Quoted(Profile + command)} <<< {Quoted(input)}");
        Note(machine, $"{command}\n{answer}");
        return answer;
    }

    /// <summary>
    /// Runs a line of a document and checks its output against the documented one. A line that fails temporarily
    /// without effect is retried, as a user would.
    /// </summary>
    public async Task FollowAsync(int machine, Example example)
    {
        string answer = await Eventually.GetAsync(example.Command, async () =>
            await TypeAsync(machine, example.Command) is var came
                && IsRefusedForNow(came) ? null : came);
        Assert.That(example.IsAnsweredBy(
            answer), $"{example.Command}\npromises:\n{example.Output}\nthis came:\n{answer}");
    }

    /// <summary>Whether a line has failed temporarily, and without effect.</summary>
    public static bool IsRefusedForNow(string answer) =>
        ForNow.Any(reason => answer.Contains(reason, StringComparison.Ordinal));

    /// <summary>Repeats a line until its output contains this text.</summary>
    public Task ExpectAsync(int machine, string command, string text) => Eventually.TrueAsync(
        $"'{text}' from {command} on node{machine}",
        async () => (await TypeAsync(machine, command)).Contains(text, StringComparison.Ordinal));

    /// <summary>Replaces the hosts file of all machines.</summary>
    public void SetHosts(IEnumerable<string> lines) =>
        File.WriteAllLines(Path.Combine(_root, "hosts"), lines.Prepend("127.0.0.1 localhost"));

    /// <summary>Starts a line that does not return, such as a server in the foreground.</summary>
    public Task LeaveRunningAsync(int machine, Example example)
    {
        Note(machine, example.Command);
        string typed = $"echo $$ > $ROOT/{machine}/pid; exec {example.Command}";
        return AskAsync($"rm -f $ROOT/{machine}/exit; {{ machine {machine} {Quoted(typed)}; echo $? > $ROOT/{machine}/exit; }} > $ROOT/{machine}/output 2>&1 < /dev/null &");
    }

    /// <summary>Sends kill -9, to simulate a machine failure.</summary>
    public async Task CutPowerAsync(int machine)
    {
        await AskAsync($"kill -9 $(cat $ROOT/{machine}/pid)");
        await EndAsync(machine);
    }

    /// <summary>Sends SIGTERM, and returns the exit code.</summary>
    public async Task<string> TerminateAsync(int machine)
    {
        await AskAsync($"kill $(cat $ROOT/{machine}/pid)");
        return await EndAsync(machine);
    }

    public bool HasEnded(int machine) => File.Exists(Path.Combine(_root, $"{machine}", "exit"));

    /// <summary>Waits for a machine's server to exit and returns its exit code.</summary>
    public Task<string> EndAsync(int machine)
    {
        string file = Path.Combine(_root, $"{machine}", "exit");
        return Eventually.GetAsync($"the server of node{machine} to end",
            async () => File.Exists(file) && await File.ReadAllTextAsync(file) is { Length: > 0 } code
                ? code.Trim() : null);
    }

    /// <summary>The output of a machine's server.</summary>
    public string OutputOf(int machine) =>
        Path.Combine(_root, $"{machine}", "output") is var file && File.Exists(file) ? File.ReadAllText(file) : "";

    /// <summary>Replaces the data disk with an empty one.</summary>
    public void Wipe(int machine)
    {
        Directory.Delete(Path.Combine(_root, $"{machine}", "data"), recursive: true);
        Directory.CreateDirectory(Path.Combine(_root, $"{machine}", "data"));
    }

    /// <summary>A file in the commands' working directory.</summary>
    public void Write(int machine, string name, string text) =>
        File.WriteAllText(Path.Combine(_root, $"{machine}", "home", name), text);

    public void Dispose()
    {
        // The shell is the init process of its pid namespace, so all other processes in it have ended when it exits.
        _shell.StandardInput.Close();
        _shell.WaitForExit(Eventually.Limit);
        _shell.Dispose();
        for (int machine = 1; Directory.Exists(Path.Combine(_root, $"{machine}")); machine++)
            Note(machine, $"printed:\n{OutputOf(machine)}");
        Directory.Delete(_root, recursive: true);
    }

    private async Task<string?> SetUpAsync(int count, Func<int, string> address, Func<int, string[]> names)
    {
        string bin = Directory.CreateDirectory(Path.Combine(_root, "bin")).FullName;
        string program = Path.Combine(bin, "redis-raft-server");
        await File.WriteAllTextAsync(program, $"#!/bin/sh\nexec \"{ServerProcess.Program}\" \"$@\"\n");
        File.SetUnixFileMode(program, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        StringBuilder hosts = new("127.0.0.1 localhost\n");
        StringBuilder setUp = new("""
            machine() {
                ip netns exec "m$1" bash -c 'mount --bind "$0/data" /var/lib/redis-raft && mount --bind "$0/mnt" /mnt && cd "$0/home" && eval "$1"' "$ROOT/$1" "$2"
            }
            exec 2>&1
            set -e
            mount -t tmpfs tmpfs /run
            mount -t tmpfs tmpfs /var/lib
            mkdir /var/lib/redis-raft
            mount --bind $ROOT/hosts /etc/hosts
            echo 'multi on' > $ROOT/host.conf
            export RESOLV_HOST_CONF=$ROOT/host.conf
            ip link add hub type bridge
            ip link set hub up

            """);
        for (int i = 1; i <= count; i++)
        {
            (string prefix, string flags) =
                address(i).Contains(':', StringComparison.Ordinal) ? ("/64", " nodad") : ("/24", "");
            hosts.Append(CultureInfo.InvariantCulture, $"{address(i)} node{i}.example {string.Join(' ', names(i))}\n");
            setUp.Append(CultureInfo.InvariantCulture, $"""
                mkdir -p $ROOT/{i}/data $ROOT/{i}/mnt/backup $ROOT/{i}/home
                ip netns add m{i}
                ip link add port{i} type veth peer name eth0 netns m{i}
                ip link set port{i} master hub up
                ip -n m{i} addr add {address(i)}{prefix} dev eth0{flags}
                ip -n m{i} link set eth0 up
                ip -n m{i} link set lo up

                """);
        }

        await File.WriteAllTextAsync(Path.Combine(_root, "hosts"), hosts.ToString());
        setUp.Append("set +e\nmachine 1 true && echo ready");
        string answer = await AskAsync(setUp.ToString());
        return answer.Trim() == "ready" ? null : answer.Trim();
    }

    /// <summary>Runs a line in the parent namespace, which has the machines' network and disks.</summary>
    public async Task<string> AskAsync(string command, TimeSpan? within = null)
    {
        using CancellationTokenSource limit = new(within ?? Eventually.Limit);
        await _shell.StandardInput.WriteAsync($"{command}\necho {EndOfAnswer}\n".AsMemory(), limit.Token);
        await _shell.StandardInput.FlushAsync(limit.Token);
        StringBuilder answer = new();
        while (await _shell.StandardOutput.ReadLineAsync(limit.Token) is { } line)
        {
            if (line.EndsWith(EndOfAnswer, StringComparison.Ordinal))
                return answer.Append(line.AsSpan(0, line.Length - 1)).ToString();
            answer.Append(line).Append('\n');
        }

        return answer.Append("the shell has ended").ToString();
    }

    public void Note(int machine, string text) =>
        TestContext.Out.WriteLine($"{Stopwatch.GetElapsedTime(_started).TotalSeconds:0.0} s node{machine}$ {text}");

    public static string Quoted(string text) => $"'{text.Replace("'", "'\\''", StringComparison.Ordinal)}'";
}
