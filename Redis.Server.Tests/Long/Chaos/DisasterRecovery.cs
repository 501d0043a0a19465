using System.Text;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Backups;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Chaos;

/// <summary>
/// Restores groups to their state before a round that changed slots, members, users and libraries: either all groups
/// from a backup, or one group that has lost all its machines from its last snapshot.
/// </summary>
internal sealed class DisasterRecovery(ChaosGroups groups, Random random) : IDisposable
{
    private static readonly string[] Keys = [.. Enumerable.Range(0, 60).Select(number => $"kept{number}")];

    private readonly string _backups = Directory.CreateTempSubdirectory("redis-raft-chaos-backups").FullName;
    private State? _saved;
    private int _doomed;
    private byte[] _snapshot = [];

    /// <summary>How often groups were restored.</summary>
    public int Count { get; private set; }

    private string Address => groups.Groups[(_doomed + 1) % groups.Groups.Count].Members[0].Proxy.Address;

    /// <summary>Saves the current state. No fault may be active.</summary>
    public async Task SaveAsync()
    {
        _saved = await WriteAsync($"saved{Count}");
        await RunAsync("backup", Address, "--to", _backups, "--keep", "1");
        _doomed = random.Next(groups.Groups.Count);
        ChaosNode leader = await groups.Groups[_doomed].LeaderAsync();
        await Eventually.TrueAsync("a snapshot",
            async () => await leader.TryAskAsync(Eventually.Limit, "RAFT.DEBUG", "COMPACT") == "+OK");
        _snapshot = await File.ReadAllBytesAsync(Path.Combine(leader.Server.Directory, "dump.rdb"));
    }

    /// <summary>
    /// Restores the saved state, alternating between both methods, and returns the anomalies. No fault may be active.
    /// </summary>
    public async Task<IReadOnlyList<Anomaly>> RestoreAsync()
    {
        State later = await WriteAsync("later");
        State expected = Count++ % 2 == 0 ? await LoseOneAsync(_saved!, later) : await RestoreAllAsync(_saved!);
        State found = await ReadAsync();
        List<Anomaly> wrong = [];
        if (!found.Owners.SequenceEqual(expected.Owners))
            wrong.Add(new Anomaly("slots elsewhere after a restore", $"restore {Count}"));
        if (found.Common != expected.Common)
            wrong.Add(new Anomaly("other users or libraries after a restore", $"{found.Common}\n{expected.Common}"));
        wrong.AddRange(Keys.Zip(found.Values, expected.Values).Where(key => key.Second != key.Third).Select(key =>
            new Anomaly("other value after a restore", $"{key.First} is {key.Second}, not {key.Third}")));
        return wrong;
    }

    public void Dispose() => Directory.Delete(_backups, recursive: true);

    private async Task<State> RestoreAllAsync(State saved)
    {
        await RunAsync("restore", Address, "--from", _backups, "--replace");
        return saved;
    }

    /// <summary>
    /// The restored group has its current slots, with the keys that it had when saved. Nothing else has changed.
    /// </summary>
    private async Task<State> LoseOneAsync(State saved, State later)
    {
        ChaosCluster lost = groups.Groups[_doomed];
        await lost.RestoreFromSnapshotAsync(_snapshot);
        await RunAsync("reshard", Address, lost.Members[0].Proxy.Address, "--back");
        return later with
        {
            Values = [.. Keys.Select((key, i) => later.Owners[SlotOf(key)] != _doomed ? later.Values[i]
                : saved.Owners[SlotOf(key)] == _doomed ? saved.Values[i] : "(nil)")],
        };
    }

    private async Task<State> WriteAsync(string value)
    {
        await AskOfKeysAsync(await groups.OwnersAsync(), key => ["SET", key, value]);
        return await ReadAsync();
    }

    private async Task<State> ReadAsync()
    {
        int[] owners = await groups.OwnersAsync();
        return new State(owners, await Administrator.AgreedAsync(groups),
            await AskOfKeysAsync(owners, key => ["GET", key]));
    }

    private async Task<List<string>> AskOfKeysAsync(int[] owners, Func<string, string[]> request)
    {
        List<string> replies = [];
        foreach (string key in Keys)
        {
            replies.Add(await Eventually.GetAsync($"an answer to {string.Join(' ', request(key))}", async () =>
                await groups.Groups[owners[SlotOf(key)]].FindLeaderAsync() is { } leader
                && await leader.TryAskAsync(Eventually.Limit, request(key)) is [not '-', ..] reply ? reply : null));
        }

        return replies;
    }

    private static int SlotOf(string key) => KeySlot.Of(Encoding.ASCII.GetBytes(key));

    private static async Task RunAsync(string command, params string[] arguments)
    {
        using StringWriter output = new();
        if (await Task.Run(() => Tool.Run(command, arguments, output)) != ExitCode.Success)
            throw new InvalidOperationException($"{command} {string.Join(' ', arguments)}\n{output}");
    }

    /// <summary>The group of each slot, the users and libraries, and the values of the keys.</summary>
    private sealed record State(int[] Owners, string Common, List<string> Values);
}
