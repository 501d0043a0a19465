using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>A request that is about to be relayed.</summary>
/// <param name="Traits">How the leader must treat it.</param>
/// <param name="Bytes">A command's frame, or a transaction's payload.</param>
/// <param name="StreamNumber">Its number in the client's stream.</param>
/// <param name="MayWait">Whether it may block, so that its reply has no timeout.</param>
/// <param name="Watching">For WATCH, the set of watched keys to which the command adds.</param>
/// <param name="Watched">For EXEC, the set of watched keys on which the transaction depends.</param>
internal readonly record struct ProxyCandidate(
    ProxyTraits Traits, ReadOnlyMemory<byte> Bytes, long StreamNumber, bool MayWait, WatchSet? Watching,
    WatchSet? Watched)
{
    public static ProxyCandidate Create(RequestStream stream, ClientRequest request)
    {
        ProxyTraits traits = request.Kind == RequestKind.Write ? ProxyTraits.Writes : ProxyTraits.None;
        return new ProxyCandidate(
            request.Watches is null ? traits : traits | ProxyTraits.EndsWatch,
            Envelope.AsMemory(Envelope.WithoutLogHeaders(request.Payload.Span), request.Payload),
            request.Number,
            request.MayBlock,
            request.Command?.Has(CommandTraits.Watches) == true ? stream.Watches : null,
            request.Watches);
    }
}

/// <summary>
/// A relayed request in flight: its numbers in the session and in the client's stream, and the tick count when it was
/// sent.
/// </summary>
internal readonly record struct ProxiedCall(long SessionNumber, long StreamNumber, long SentAt, bool MayWait);

/// <summary>
/// One client's requests on one link. A session ends with its link and its id is never reused, so a late reply cannot
/// reach the wrong request.
/// </summary>
internal sealed class ProxySession(long id, RequestStream stream)
{
    private long _sent;
    private (ClientLogin? Login, AclRights? Rights) _sentLogin;
    private WatchSet? _watched;

    public long Id => id;

    public RequestStream Stream => stream;

    /// <summary>The requests in flight, in order.</summary>
    public Queue<ProxiedCall> Calls { get; } = [];

    /// <summary>
    /// Set once the leader has refused a request. The leader then refuses all later requests of this session, so
    /// retries use a new session.
    /// </summary>
    public bool IsRefused { get; set; }

    /// <summary>Whether the login or its permissions have changed since they were last sent.</summary>
    public bool HasNewLogin(ClientLogin login)
    {
        (ClientLogin? Login, AclRights? Rights) now = (login, login.User.Rights);
        bool isNew = !ReferenceEquals(_sentLogin.Login, now.Login) || !ReferenceEquals(_sentLogin.Rights, now.Rights);
        _sentLogin = now;
        return isNew;
    }

    /// <summary>
    /// Records a relayed WATCH. The local set is marked as changed, so that an EXEC aborts if it runs anywhere but in
    /// this session.
    /// </summary>
    public ProxyTraits Watch(WatchSet watches)
    {
        bool begins = watches.Count == 0 && !watches.IsDirty;
        watches.MarkDirty();
        if (begins)
            _watched = watches;

        return begins ? ProxyTraits.BeginsWatch : ProxyTraits.None;
    }

    /// <summary>Ends the watch, and returns the set that the leader has been watching.</summary>
    public WatchSet? EndWatch()
    {
        WatchSet? watched = _watched;
        _watched = null;
        return watched;
    }

    public void AddCall(long inStream, bool mayWait) =>
        Calls.Enqueue(new ProxiedCall(++_sent, inStream, Platform.TickCount, mayWait));
}
