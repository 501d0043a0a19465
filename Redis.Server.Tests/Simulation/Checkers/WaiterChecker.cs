using System.Text;
using Raft.Core;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Checks after each entry that no waiter stays blocked on a key that could serve it. The oracle would miss a wake-up
/// just as the nodes do, so this looks at the values themselves.
/// </summary>
internal sealed class WaiterChecker(List<LogEntry> log, OracleEngine engine)
{
    private readonly HashSet<EntryPosition> _exempt = [];

    /// <summary>Call it after each entry of the engine.</summary>
    /// <exception cref="SimulationException">A waiter could be served.</exception>
    public void OnApplied()
    {
        foreach (BlockedClient waiter in engine.Context.Databases.Blocked.InArrivalOrder)
        {
            if (waiter.IsSuspended || _exempt.Contains(waiter.Id))
                continue;

            if (!Enumerable.Range(0, waiter.Keys.Length).Any(key => CouldServe(waiter, key)))
                continue;

            if (!Exemptions.RewoundConsumerGroup(waiter, log[(int)engine.Last.Index - 1]))
            {
                string command = Encoding.Latin1.GetString(waiter.Frame).ReplaceLineEndings(" ");
                throw new SimulationException(
                    "missed wake-up", $"{command}in database {waiter.Database} still waits at entry {engine.Last}");
            }

            _exempt.Add(waiter.Id);
        }
    }

    private bool CouldServe(BlockedClient waiter, int key)
    {
        RedisValue value = engine.Context.Databases[waiter.Database].Peek(waiter.Keys[key]);
        if (value.Type != waiter.Type)
            return false;

        if (value.Object is not StreamValue stream)
            return true;

        return LastSeen(waiter, key, stream).TryNext(out StreamId next) && stream.Range(next, StreamId.Max).MoveNext();
    }

    private StreamId LastSeen(BlockedClient waiter, int key, StreamValue stream)
    {
        CommandArgs args = engine.Parse(waiter.Frame);
        if (!waiter.IsGroupRead)
        {
            // The ids end the command. "+" is no id, and takes any entry.
            ReadOnlySpan<byte> text = args[args.Count - waiter.Keys.Length + key];
            return StreamId.TryParse(text, sequence: 0, out StreamId id) ? id : StreamId.Min;
        }

        int option = 1;
        while (!args.Is(option, "group"u8))
            option++;

        return stream.FindGroup(args[option + 1])?.LastDeliveredId ?? StreamId.Min;
    }
}
