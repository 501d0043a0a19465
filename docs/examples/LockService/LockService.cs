using System.Collections.Immutable;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Serialization;
using Raft.Storage;

namespace Embedding;

[JsonDerivedType(typeof(Acquire), "acquire")]
[JsonDerivedType(typeof(Release), "release")]
public closed record LockCommand(string Name)
{
    /// <summary>Takes a free lock. For its owner, this renews the lock, so the command is safe to retry.</summary>
    public sealed record Acquire(string Name, string Owner, uint Seconds) : LockCommand(Name);

    /// <summary>Frees a lock, unless it has been granted again since it got this number.</summary>
    public sealed record Release(string Name, long Fence) : LockCommand(Name);
}

/// <summary>
/// The holder of a lock. A holder that was paused may not know that its lock has expired. So it sends the fencing
/// number with each request to the guarded resource, which refuses a lower number than it has seen.
/// </summary>
public sealed record Holder(string Owner, long Fence);

/// <summary>The state machine: locks that expire. A command's result is the lock's holder afterwards.</summary>
public sealed class Locks()
    : RaftStateMachine<ImmutableDictionary<string, Holder>, LockCommand, Holder?>([], JsonSerializerOptions.Default)
{
    protected override bool IsStateImmutable => true;

    protected override Holder? Apply(LockCommand command) => command switch
    {
        LockCommand.Acquire { Owner: null } => State.GetValueOrDefault(command.Name), // changes nothing
        LockCommand.Acquire acquire => Acquire(acquire.Name, acquire.Owner, acquire.Seconds),
        LockCommand.Release release => Release(release.Name, release.Fence),
    };

    private Holder Acquire(string name, string owner, uint seconds)
    {
        // Each entry has a higher index than all before it.
        Holder holder = State.GetValueOrDefault(name) ?? new Holder(owner, Fence: Entry.Index);
        if (holder.Owner != owner)
            return holder;

        // The timer replaces the one of an earlier renewal.
        State = State.SetItem(name, holder);
        SetTimer(name, TimeSpan.FromSeconds(seconds), new LockCommand.Release(name, holder.Fence));
        return holder;
    }

    private Holder? Release(string name, long fence)
    {
        Holder? holder = State.GetValueOrDefault(name);
        if (holder?.Fence != fence)
            return holder;

        CancelTimer(name);
        State = State.Remove(name);
        return null;
    }
}

/// <summary>A lock service. Any node takes commands from its console.</summary>
public static class LockService
{
    private const string Usage = "Type 'acquire LOCK OWNER SECONDS', 'release LOCK NUMBER' or 'show LOCK'.";

    /// <summary>Runs one node; its own address comes first.</summary>
    public static async Task<int> Main(string[] arguments)
    {
        try
        {
            await RunAsync(arguments is [] ? ["127.0.0.1:7001"] : arguments);
            return 0;
        }
        catch (Exception e) when (e is SocketException or StorageException or ArgumentException)
        {
            Console.Error.WriteLine(e.Message); // the port or the directory is in use, or a setting is wrong
            return 1;
        }
    }

    private static async Task RunAsync(string[] addresses)
    {
        Locks locks = new();
        (string self, string directory) = (addresses[0], $"node-locks-{addresses[0].Split(':')[^1]}");
        await using RaftNode<Holder?> node = await RaftNode.StartAsync(
            new() { ClusterName = "locks", Directory = directory, Address = self, Members = addresses }, locks);
        Console.Error.WriteLine(Usage);
        while (await Console.In.ReadLineAsync() is { } line)
        {
            try
            {
                Console.WriteLine(line.Split(' ', StringSplitOptions.RemoveEmptyEntries) switch
                {
                    ["acquire", string name, string owner, string time] when uint.TryParse(time, out uint seconds) =>
                        Describe(await locks.ProposeAsync(new LockCommand.Acquire(name, owner, seconds))),
                    ["release", string name, string number] when long.TryParse(number, out long fence) =>
                        Describe(await locks.ProposeAsync(new LockCommand.Release(name, fence))),
                    ["show", string name] => Describe(await locks.ReadAsync(held => held.GetValueOrDefault(name))),
                    _ => Usage,
                });
            }
            catch (Exception e) when (e is RaftUnavailableException or RaftOutcomeUnknownException)
            {
                Console.WriteLine(e.Message);
            }
        }
    }

    private static string Describe(Holder? holder) =>
        holder is null ? "free" : $"held by {holder.Owner} with number {holder.Fence}";
}
