namespace Raft.Storage.Store;

/// <summary>
/// Remembers the verdicts that nodes still wait for, so that a commit which is sent twice takes effect once. It is
/// replicated state, and used on the apply loop.
/// </summary>
/// <remarks>
/// Conflicts are remembered too. Otherwise a late copy could succeed after its function has run again.
/// <para>
/// Dropping a session is safe at any time, whatever the clocks do. Every copy of a commit comes after the position in
/// its header. So if no dropped session had an entry after that position, no earlier copy can have been forgotten.
/// Otherwise the commit has no effect, and gets <see cref="CommitVerdict.Forgotten"/>.
/// </para>
/// </remarks>
internal sealed class SessionTable
{
    public const int MaxSessions = 1024;
    public const long MaxIdleMilliseconds = 60 * 60 * 1000;

    private readonly Dictionary<long, Session> _sessions = [];
    private long _position;
    private long _forgottenUpTo; // the position of the latest entry of any dropped session

    /// <summary>The number of commits that were applied, with conflicts and copies. Any thread may read it.</summary>
    public long Position => Volatile.Read(ref _position);

    public int Count => _sessions.Count;

    public static SessionTable Read(BinaryReader reader)
    {
        SessionTable table = new() { _position = reader.ReadInt64(), _forgottenUpTo = reader.ReadInt64() };
        for (int sessions = reader.ReadInt32(); sessions > 0; sessions--)
        {
            long id = reader.ReadInt64();
            Session session = table._sessions[id] = new Session(forgottenUpTo: reader.ReadInt64())
            {
                LowestAwaited = reader.ReadInt64(),
                LastPosition = reader.ReadInt64(),
                LastTime = reader.ReadInt64(),
            };
            for (int verdicts = reader.ReadInt32(); verdicts > 0; verdicts--)
                session.Verdicts.Add(reader.ReadInt64(), reader.ReadInt32());
        }

        return table;
    }

    /// <summary>Applies a commit to the store, unless a copy of it came before. Returns the first verdict.</summary>
    public int CommitOnce(ReadOnlySpan<byte> entry, long term, ReplicatedStore store)
    {
        CommitHeader header = CommitHeader.Read(entry);
        Session session = _sessions.GetValueOrDefault(header.Session) ?? Open(header, store.State.Time);
        session.LastPosition = Interlocked.Increment(ref _position);
        session.LastTime = store.State.Time;
        for (; session.LowestAwaited < header.LowestAwaited; session.LowestAwaited++)
            session.Verdicts.Remove(session.LowestAwaited);

        if (session.Verdicts.TryGetValue(header.Sequence, out int first))
            return first;

        if (header.Sequence < session.LowestAwaited || header.Position < session.ForgottenUpTo)
            return CommitVerdict.Forgotten;

        return session.Verdicts[header.Sequence] = store.Commit(entry, term);
    }

    public void Write(BinaryWriter writer)
    {
        writer.Write(_position);
        writer.Write(_forgottenUpTo);
        writer.Write(_sessions.Count);
        foreach ((long id, Session session) in _sessions.OrderBy(pair => pair.Key))
        {
            writer.Write(id);
            writer.Write(session.ForgottenUpTo);
            writer.Write(session.LowestAwaited);
            writer.Write(session.LastPosition);
            writer.Write(session.LastTime);
            writer.Write(session.Verdicts.Count);
            foreach ((long sequence, int verdict) in session.Verdicts.OrderBy(pair => pair.Key))
            {
                writer.Write(sequence);
                writer.Write(verdict);
            }
        }
    }

    /// <summary>Adds a session. The table grows only here, so this is also where old sessions are dropped.</summary>
    private Session Open(in CommitHeader header, long time)
    {
        foreach ((long id, Session oldest) in _sessions.OrderBy(pair => pair.Value.LastPosition))
        {
            if (_sessions.Count < MaxSessions && time - oldest.LastTime < MaxIdleMilliseconds)
                break;

            _sessions.Remove(id);
            _forgottenUpTo = oldest.LastPosition;
        }

        return _sessions[header.Session] = new Session(_forgottenUpTo) { LowestAwaited = header.LowestAwaited };
    }

    /// <param name="forgottenUpTo">Entries of this session up to this position may have been forgotten.</param>
    private sealed class Session(long forgottenUpTo)
    {
        public long ForgottenUpTo => forgottenUpTo;

        public Dictionary<long, int> Verdicts { get; } = [];

        public long LowestAwaited { get; set; }

        public long LastPosition { get; set; }

        public long LastTime { get; set; }
    }
}
