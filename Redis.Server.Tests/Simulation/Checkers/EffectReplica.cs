using System.Text;
using Raft.Core;
using Redis.Server.Engine.Effects;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Loading;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// An engine that gets only the effects of another's entries, as a Redis replica does. No effect may fail, and between
/// entries both must have the same keys and functions. Its clock stands at the epoch, so nothing expires by itself and
/// a relative time shows. Its random numbers differ from the master's.
/// </summary>
internal sealed class EffectReplica : IDisposable
{
    private readonly OracleEngine _master;
    private readonly int _compareEvery;
    private readonly OracleEngine _replica = new([], file: null);
    private readonly List<byte> _received = [];
    private readonly List<Request> _uncompared = [];

    // The consumer groups whose read counts differ.
    private readonly HashSet<(string Key, string Group)> _clamped = [];
    private bool _needsFullSync = true;

    /// <param name="master">Records effects from now on.</param>
    /// <param name="compareEvery">A number of entries.</param>
    public EffectReplica(OracleEngine master, int compareEvery)
    {
        (_master, _compareEvery) = (master, compareEvery);
        _replica.Context.Version = GroupVersion.Newest;
        EffectStream.Of(master.Context).EntryApplied += commands => _received.AddRange(commands);
        DataReplacement.Of(master.Context).Replaced += () => _needsFullSync = true;
    }

    /// <summary>Call it after each entry of the master.</summary>
    /// <exception cref="SimulationException">The replica differs.</exception>
    public void OnApplied()
    {
        byte[] received = [.. _received];
        _received.Clear();
        if (Exemptions.EarlierFormat(_master))
            return;

        // Thresholds decide the bytes of a HyperLogLog, and whether a sorted set keeps the sign of 0.
        _replica.Context.Options = _master.Context.Options with { MaxMemory = 0 };
        if (_needsFullSync)
            FullSync();
        else
            Replay(received);

        ConvertSortedSets();
        if (_master.Last.Index % _compareEvery == 0)
            Compare();
    }

    public void Dispose() => _replica.Dispose();

    private Dictionary<string, Digest> Describe(OracleEngine engine)
    {
        RdbExtras extras = [];
        Scripts.Of(engine.Context).Libraries.Save(extras);
        Digest functions = default;
        extras.Functions.ForEach(library => functions.Add(library));
        Dictionary<string, Digest> keys = new() { ["the functions"] = functions };
        foreach (Keyspace keyspace in engine.Context.Databases.Used)
        {
            for (int i = 0; i < keyspace.Count; i++)
            {
                string key = Request.Quote([.. keyspace.KeyAt(i)]);
                Digest digest = DigestOf(key, keyspace.ValueAt(i), _master.Time);
                digest.Add(keyspace.ExpiryAt(i));
                keys[$"{key} in database {keyspace.Number}"] = digest;
            }
        }

        return keys;
    }

    /// <summary>Leaves out expired fields, and the times and idle consumers of streams, as Redis does.</summary>
    private Digest DigestOf(string key, RedisValue value, long now)
    {
        Digest digest = default;
        if (value.Object is HashValue hash)
        {
            for (HashCursor at = hash.EnumerateFields(now); at.MoveNext();)
            {
                Digest field = default;
                field.Add(at.Field);
                field.Add(at.Value);
                field.Add(hash.Expiry?.TimeOf(at.Field.AsText(new byte[Numbers.MaxIntegerLength])) ?? -1);
                digest.AddUnordered(field);
            }
        }
        else if (value.Object is StreamValue stream)
        {
            RedisDigest entries = new();
            entries.Append(value, expires: false);
            StringBuilder text = new($"{entries} {stream.LastId} {stream.EntriesAdded}");
            foreach (StreamGroup group in stream.Groups)
            {
                long read = _clamped.Contains((key, Request.Quote([.. group.Name]))) ? 0 : group.EntriesRead;
                text.Append($" {Convert.ToHexString(group.Name)} {group.LastDeliveredId} {read}");
                for (StreamGroup.PendingCursor at = group.Pending(StreamId.Min, StreamId.Max); at.MoveNext();)
                {
                    PendingEntry pending = at.Current;
                    text.Append($" {pending.Id} {Convert.ToHexString(pending.ConsumerName)} {pending.DeliveryCount}");
                }
            }

            digest.Add(Encoding.UTF8.GetBytes(text.ToString()));
        }
        else
        {
            value.AddTo(ref digest);
        }

        return digest;
    }

    private void FullSync()
    {
        _needsFullSync = false;
        Run(0, new Request("FLUSHALL"));
        RdbExtras extras = [];
        Scripts.Of(_master.Context).Libraries.Save(extras);
        Scripts.Of(_replica.Context).Libraries.Restore(extras);
        using DumpPayload dump = new();
        DataOptions options = _replica.Context.Options;
        foreach (Keyspace keyspace in _master.Context.Databases.Used)
        {
            for (int i = 0; i < keyspace.Count; i++)
            {
                // As in Redis, a load encodes a sorted set by the present thresholds, and a listpack drops the sign
                // of 0. Keep the master's encoding.
                bool isSkipList = keyspace.ValueAt(i).Encoding == "skiplist";
                _replica.Context.Options = options with
                {
                    ZsetMaxListpackEntries = isSkipList ? 0 : int.MaxValue,
                    ZsetMaxListpackValue = int.MaxValue,
                };
                Run(keyspace.Number, new Request("RESTORE", Encoding.Latin1.GetString(keyspace.KeyAt(i)),
                    $"{Math.Max(0, keyspace.ExpiryAt(i))}", Encoding.Latin1.GetString(dump.Write(keyspace.ValueAt(i))),
                    "ABSTTL"));
            }
        }

        _replica.Context.Options = options;
    }

    /// <summary>As in Redis, SORT can turn a listpack into a skiplist without a command for the replica.</summary>
    private void ConvertSortedSets()
    {
        foreach (Keyspace keyspace in _master.Context.Databases.Used)
        {
            Keyspace copy = _replica.Context.Databases[keyspace.Number];
            for (int i = 0; i < keyspace.Count; i++)
            {
                if (keyspace.ValueAt(i).Object is SortedSetValue { Packed: null }
                    && copy.Peek(keyspace.KeyAt(i)).Object is SortedSetValue { Packed: not null })
                {
                    ((SortedSetValue)copy.FindForWrite(keyspace.KeyAt(i)).Object!).ConvertToTable();
                }
            }
        }
    }

    private void Replay(ReadOnlySpan<byte> commands)
    {
        for (int database = 0; Reply.TryRead(commands, out int length) is { } frame; commands = commands[length..])
        {
            Request command = new([.. frame.Elements.Select(word => word.Text)]);
            if (command.Name == "select")
                database = int.Parse(command.Args[1], provider: null);
            else if (command.Name != "replconf")
                Run(database, command);

            if (commands.Length == length && database != 0)
                throw new SimulationException("effects", $"entry {_master.Last} leaves database {database} selected");
        }
    }

    private void Run(int database, Request command)
    {
        using RespWriter frame = new();
        command.WriteTo(frame);
        _uncompared.Add(command);
        if (command is { Name: "xgroup", Args: [_, _, var key, var group, _, _, var read] }
            && _replica.Context.Databases[database].Peek(key).Object is StreamValue stream
            && Numbers.TryParseInteger(read, out long count)
            && Exemptions.ClampedEntriesRead(count, stream.EntriesAdded))
        {
            _clamped.Add((Request.Quote(key), Request.Quote(group)));
        }
        else if (command is { Name: "rename" or "renamenx" or "copy", Args: [_, var source, var target, ..] })
        {
            _clamped.UnionWith([.. _clamped.Where(one => one.Key == Request.Quote(source))
                .Select(one => (Request.Quote(target), one.Group))]);
        }

        _replica.Apply(new LogEntry(new EntryId(0, _replica.Last.Index + 1), EntryType.Application, Time: 1,
            new RequestHeaders { Database = database }.Wrap(frame.Written)));
        if (_replica.LastReply is [(byte)'-', ..] error)
        {
            throw new SimulationException(
                "effects", $"entry {_master.Last}: {Request.Quote([.. error])} after {string.Join("; ", _uncompared)}");
        }
    }

    private void Compare()
    {
        Dictionary<string, Digest> expected = Describe(_master), actual = Describe(_replica);
        if (expected.Except(actual).Concat(actual.Except(expected)).FirstOrDefault().Key is { } key)
        {
            throw new SimulationException("effects",
                $"at entry {_master.Last} a replica differs in {key}, after {string.Join("; ", _uncompared)}");
        }

        _uncompared.Clear();
    }
}
