using Raft.Core;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>
/// A slot that moves to and fro between two groups as operators move it, step by step, while requests between the
/// groups get lost, come late or come twice and leaders change.
/// </summary>
internal sealed class SimulatedMove(SimulatedGroup first, SimulatedGroup second, int slot)
{
    private static readonly SlotRange Nowhere = new(0, 0, SlotRole.Stable, 0);

    private readonly List<(SimulatedGroup Target, byte[] Request)> _wire = [];
    private SimulatedCopy? _copy;
    private SimulatedGroup _source = first;
    private SimulatedGroup _target = second;
    private int _step;
    private long _session;

    /// <summary>Raised after each table that a group is given.</summary>
    public event Action? TableChanged;

    /// <summary>Whether all clients are served by one group and both know it.</summary>
    public bool IsSettled => _step == 0;

    /// <summary>Both groups are told of each other; the first one has the slot.</summary>
    public void Begin()
    {
        Tell(_target, SlotRole.Stable, null);
        Tell(_source, SlotRole.Stable, null);
    }

    /// <summary>One step further: first the group that takes the slot over is told, then the other.</summary>
    public void Advance()
    {
        switch (_step)
        {
            case 0:
                _session++;
                Tell(_target, SlotRole.Migrating, SlotRole.Importing);
                break;
            case 1:
                Tell(_source, SlotRole.Migrating, SlotRole.Importing);
                break;
            case 2:
                if (Left().Count > 0)
                    return;
                Tell(_target, null, SlotRole.Stable);
                break;
            default:
                Tell(_source, null, SlotRole.Stable);
                (_source, _target, _step) = (_target, _source, 0);
                return;
        }

        _step++;
    }

    /// <summary>The move is taken back: what has arrived goes home.</summary>
    public void TurnBack()
    {
        if (_step != 2)
            return;
        _session++;
        if (Replace(_source, SlotRole.Importing, SlotRole.Migrating).Length > 0)
            return; // keys are in doubt: they are moved first
        Tell(_target, SlotRole.Importing, SlotRole.Migrating);
        (_source, _target) = (_target, _source);
    }

    /// <summary>A key goes in pieces, one a call, while clients use it.</summary>
    public void Copy(int which, int fate)
    {
        IReadOnlyList<byte[]> left = _step == 2 ? Left() : [];
        if (_copy is null && left.Count > 0)
            _copy = SimulatedCopy.TryBegin(_source, _target, left[which % left.Count]);
        if (_copy is { } copy && !copy.GoOn(fate, _wire))
            _copy = null;
    }

    /// <summary>MIGRATE of some keys, with a fate. There is one at a time.</summary>
    public void Migrate(int count, int fate)
    {
        _copy?.Dispose();
        _copy = null;
        List<byte[]> keys = [.. Left().Take(count)];
        if (_step != 2 || keys.Count == 0 || _source.Apply(new ShardWriter(ShardAction.Lock).Keys(keys)).Length > 0)
            return;
        EntryId number = _source.Last;
        byte[] request = ImportRequest.Build(_source.State, _source.Keyspace, number, keys);
        switch (fate % 6)
        {
            case 0: // lost, perhaps only late
                _wire.Add((_target, request));
                Release(number, isInDoubt: true);
                break;
            case 1: // arrived, and nobody hears of it
                Expect("", _target.Import(request));
                _wire.Add((_target, request));
                Release(number, isInDoubt: true);
                break;
            case 2: // the source's leader dies
                _wire.Add((_target, request));
                _source.BeginTerm();
                break;
            case 3: // never sent
                Release(number, isInDoubt: false);
                break;
            case 4: // sent twice
                Expect("", _target.Import(request));
                Expect("", _target.Import(request));
                Expect("", _source.Apply(new ShardWriter(ShardAction.Moved).Entry(number).Keys(keys)));
                break;
            default:
                _target.BeginTerm();
                Expect("", _target.Import(request));
                _wire.Add((_target, request));
                Expect("", _source.Apply(new ShardWriter(ShardAction.Moved).Entry(number).Keys(keys)));
                break;
        }
    }

    /// <summary>Something that was thought lost arrives, and stays on the wire.</summary>
    public void Deliver(int which)
    {
        if (_wire.Count > 0)
            _wire[which % _wire.Count].Target.Import(_wire[which % _wire.Count].Request);
    }

    /// <summary>Goes on without faults until the slot is settled.</summary>
    public void Finish()
    {
        while (!IsSettled)
        {
            Migrate(int.MaxValue, fate: 4);
            Advance();
        }
    }

    /// <summary>What RAFT.SCAN lists at the source.</summary>
    private IReadOnlyList<byte[]> Left()
    {
        SlotScan scan = new(
            _source.State, _source.Keyspace, [new SlotRange(slot, slot, SlotRole.Migrating, 0)], int.MaxValue);
        Expect(0L, scan.Next(0));
        return scan.Found;
    }

    private void Release(EntryId number, bool isInDoubt) =>
        Expect("", _source.Apply(
            new ShardWriter(ShardAction.Release).Entry(number).Byte(isInDoubt ? (byte)1 : (byte)0)));

    private void Tell(SimulatedGroup group, SlotRole? source, SlotRole? target) =>
        Expect("", Replace(group, source, target));

    /// <summary>RAFT.SHARDGROUP REPLACE.</summary>
    private string Replace(SimulatedGroup group, SlotRole? source, SlotRole? target)
    {
        string refusal = group.Apply(new ShardWriter(ShardAction.Replace).Text(group.Id)
            .Groups([Group(_source, source), Group(_target, target)]));
        TableChanged?.Invoke();
        return refusal;
    }

    private ShardGroup Group(SimulatedGroup group, SlotRole? role) =>
        new(group.Id, role is { } given
            ? [Nowhere with { First = slot, Last = slot, Role = given, Session = _session }] : [], [group.Node]);

    private static void Expect<T>(T expected, T actual)
    {
        if (!Equals(expected, actual))
            throw new InvalidOperationException($"'{actual}' instead of '{expected}'");
    }
}
