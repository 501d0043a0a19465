using Raft.Core;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>A large value on its way, as the leader of its group sends it: piece by piece.</summary>
internal sealed class SimulatedCopy : IDisposable
{
    private readonly SimulatedGroup _source;
    private readonly SimulatedGroup _target;
    private readonly byte[] _key;
    private readonly EntryId _number;
    private readonly LiveCopy _copy;
    private byte[]? _request;
    private int _part;
    private bool _isReady;

    private SimulatedCopy(SimulatedGroup source, SimulatedGroup target, byte[] key, LiveCopy copy) =>
        (_source, _target, _key, _number, _copy) = (source, target, key, source.Last, copy);

    public static SimulatedCopy? TryBegin(SimulatedGroup source, SimulatedGroup target, byte[] key)
    {
        string refusal = source.Apply(new ShardWriter(ShardAction.BeginCopy).Keys([key]));
        if (refusal.Length > 0)
            throw new InvalidOperationException(refusal);
        return source.State.BeginCopy(key) is { } copy ? new SimulatedCopy(source, target, key, copy) : null;
    }

    /// <summary>Sends the next piece, or the last changes. False when it has ended, well or not.</summary>
    /// <param name="fate">0: it is lost or late, and sent again next time; 1: it arrives twice.</param>
    /// <param name="wire">What may arrive later.</param>
    public bool GoOn(int fate, List<(SimulatedGroup Target, byte[] Request)> wire)
    {
        if (_source.Last.Term != _number.Term)
            return End(); // another leader, who knows nothing of it
        if (_isReady)
            return HandOver(isLost: fate % 8 > 5, wire);
        if (_request is null)
        {
            byte[] piece = _copy.Next();
            if (_copy.IsBroken)
                return End();
            _request = ImportRequest.BuildChunk(_source.State, new ImportNumber(_number, ++_part), _key, piece);
        }

        wire.Add((_target, _request));
        if (fate % 4 == 0)
            return true;
        if (fate % 4 == 1)
            Import(_request);
        Import(_request);
        _request = null;
        // Until the key is locked there may be more.
        _isReady = _copy.IsCaughtUp;
        return true;
    }

    public void Dispose() => _copy.Dispose();

    private bool HandOver(bool isLost, List<(SimulatedGroup Target, byte[] Request)> wire)
    {
        Apply(new ShardWriter(ShardAction.Lock).Keys([_key]));
        EntryId locked = _source.Last;
        byte[] rest = _copy.Last();
        if (_copy.IsBroken || isLost)
        {
            wire.Add((_target, ImportRequest.BuildChunk(_source.State, new ImportNumber(locked, 1), _key, rest)));
            Apply(new ShardWriter(ShardAction.Release).Entry(locked).Byte(1));
            return End();
        }

        Import(ImportRequest.BuildChunk(_source.State, new ImportNumber(locked, 1), _key, rest));
        Apply(new ShardWriter(ShardAction.Moved).Entry(locked).Keys([_key]));
        return End();
    }

    private bool End()
    {
        Dispose();
        return false;
    }

    private void Import(byte[] request)
    {
        if (_target.Import(request) is { Length: > 0 } refusal)
            throw new InvalidOperationException(refusal);
    }

    private void Apply(ShardWriter entry)
    {
        if (_source.Apply(entry) is { Length: > 0 } refusal)
            throw new InvalidOperationException(refusal);
    }
}
