using System.Text;

namespace Redis.Server.Proxy;

internal enum ReplyMode : byte
{
    On,
    Off,
    Skip,
}

internal enum CacheMode : byte
{
    None,

    /// <summary>The client caches, and a push on this connection can make it flush its cache.</summary>
    Flushable,

    /// <summary>The client caches in a way that a new node cannot continue, so only a close protects it.</summary>
    Unmovable,
}

/// <summary>
/// What a client has set on its connection, as the requests that set it again at another node. A command counts once
/// it has succeeded, so these are the settings under which the oldest unanswered call was sent.
/// </summary>
internal sealed class ConnectionSettings
{
    private const string TrackingKey = "tracking";

    // In the order of their calls. A later call replaces the one with the same key.
    private readonly List<(string Key, byte[] Request)> _requests = [];

    /// <summary>An AUTH request; null if the client has not logged in.</summary>
    public byte[]? Login { get; private set; }

    public int Protocol { get; private set; } = 2;

    public ReplyMode ReplyMode { get; set; }

    public CacheMode CacheMode { get; private set; }

    public static ReplyMode? ReplyModeOf(CommandArgs args) =>
        args.Is(2, "on"u8) ? ReplyMode.On
        : args.Is(2, "off"u8) ? ReplyMode.Off
        : args.Is(2, "skip"u8) ? ReplyMode.Skip
        : null;

    public static bool IsSetBy(Verb verb) => verb is >= Verb.Auth and <= Verb.ClientReply;

    /// <summary>Sends the requests that restore the settings, and returns their number.</summary>
    public int Restore(ILink node)
    {
        if (Login is not null)
            node.Send(Login);

        foreach ((_, byte[] request) in _requests)
            node.Send(request);

        return _requests.Count + (Login is null ? 0 : 1);
    }

    public void OnSucceeded(in Call call, CommandArgs args)
    {
        switch (call.Verb)
        {
            case Verb.Auth:
                Login = Frames.Request(args.ToList());
                break;
            case Verb.Hello when args.Count > 1:
                OnHello(args);
                break;
            case Verb.Select or Verb.Setting:
                Set(KeyOf(call.Row, args), args.ToList());
                break;
            case Verb.Tracking:
                OnTracking(args);
                break;
            case Verb.ClientReply when ReplyMode != ReplyMode.Off || ReplyModeOf(args) == ReplyMode.On:
                ReplyMode = ReplyModeOf(args)!.Value;
                break;
            case Verb.Reset:
                _requests.RemoveAll(static one => !one.Key.StartsWith("lib-", StringComparison.Ordinal));
                Login = null;
                Protocol = 2;
                ReplyMode = ReplyMode.On;
                CacheMode = CacheMode.None;
                break;
        }
    }

    private static string KeyOf(CommandRow row, CommandArgs args) => row.Name switch
    {
        "client|setinfo" => Encoding.ASCII.GetString(args[2]).ToLowerInvariant(),
        "readwrite" => "readonly",
        _ => row.Name,
    };

    /// <summary>The login is kept apart, because a later one replaces it, and it must come first.</summary>
    private void OnHello(CommandArgs args)
    {
        List<byte[]> hello = [args[0].ToArray(), args[1].ToArray()];
        for (int i = 2; i < args.Count; i += args.Is(i, "auth"u8) ? 3 : 2)
        {
            if (args.Is(i, "auth"u8))
                Login = Frames.Request(args.From(i).ToList().GetRange(0, 3));
            else
                hello.AddRange([args[i].ToArray(), args[i + 1].ToArray()]);
        }

        Protocol = args.Is(1, "3"u8) ? 3 : 2;
        if (Protocol == 2 && CacheMode == CacheMode.Flushable)
            CacheMode = CacheMode.Unmovable;

        Set(hello.Count > 2 ? "hello-with-name" : "hello", hello);
    }

    /// <summary>
    /// A redirection names a connection of the old node, OPTIN and OPTOUT depend on an earlier CLIENT CACHING, and a
    /// second call adds to the first.
    /// </summary>
    private void OnTracking(CommandArgs args)
    {
        bool isFlushable = Protocol == 3 && CacheMode == CacheMode.None;
        for (int i = 3; i < args.Count; i++)
            isFlushable &= !args.Is(i, "redirect"u8) && !args.Is(i, "optin"u8) && !args.Is(i, "optout"u8);

        _requests.RemoveAll(static one => one.Key == TrackingKey);
        CacheMode = args.Is(2, "off"u8) ? CacheMode.None
            : isFlushable ? CacheMode.Flushable
            : CacheMode.Unmovable;
        if (CacheMode == CacheMode.Flushable)
            Set(TrackingKey, args.ToList());
    }

    private void Set(string key, List<byte[]> words)
    {
        _requests.RemoveAll(one => one.Key == key);
        _requests.Add((key, Frames.Request(words)));
    }
}
