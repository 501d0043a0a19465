namespace Redis.Server.Tests.Chaos;

/// <summary>The outcome of a request, as far as its client knows.</summary>
internal enum RequestOutcome
{
    /// <summary>The request took effect.</summary>
    Done,

    /// <summary>The request was rejected and will never take effect.</summary>
    Failed,

    /// <summary>There was no reply, or an ambiguous error: the request may take effect now, later or never.</summary>
    Unknown,
}
