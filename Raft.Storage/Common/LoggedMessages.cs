namespace Raft.Storage;

/// <summary>
/// The messages that a retrying loop has logged, so that each appears once. A text may depend on what a peer sends, so
/// the set begins anew when it is full. Not thread-safe.
/// </summary>
internal sealed class LoggedMessages
{
    internal const int Capacity = 100;

    private readonly HashSet<string> _messages = [];

    /// <summary>Records a message. Returns false if it is known.</summary>
    public bool Add(string message)
    {
        if (_messages.Count == Capacity && !_messages.Contains(message))
            _messages.Clear();

        return _messages.Add(message);
    }

    public void Clear() => _messages.Clear();
}
