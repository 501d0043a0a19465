using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.PubSub;

/// <summary>
/// Implements notify-keyspace-events. Each node publishes key events to its own subscribers as it applies the change.
/// See https://redis.io/docs/latest/develop/use/keyspace-notifications/
/// </summary>
internal sealed class KeyspaceNotifications(Channels channels, Func<EventClass> classes) : IKeyspaceObserver
{
    private static ReadOnlySpan<byte> PrefixEnd => "__:"u8;

    private readonly List<(int Database, byte[] Key)> _misses = [];
    // The hash fields that the current command has changed. They are published with the hash's next event.
    private readonly List<byte[]> _fields = [];
    private byte[] _channel = new byte[128];
    private bool _isReading;

    public void OnEvent(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
        EventClass wanted = classes();
        // OnFieldChanged collects fields only if hash events are enabled and have subscribers, so this branch need not
        // check those conditions again.
        if (kind == EventClass.Hash && _fields.Count > 0)
        {
            Publish(wanted, database, name, key);
            PublishFields(wanted, database, name, key);
            _fields.Clear();
            return;
        }

        if ((wanted & kind) == 0 || !channels.HasAudience)
            return;
        if (_isReading && kind == EventClass.KeyMiss)
        {
            _misses.Add((database, key.ToArray()));
            return;
        }

        Publish(wanted, database, name, key);
    }

    public void OnFieldChanged(ReadOnlySpan<byte> field)
    {
        if (PublishesFields())
            _fields.Add(field.ToArray());
    }

    public void OnAllFieldsExpiring(HashValue hash)
    {
        if (!PublishesFields())
            return;

        for (HashCursor at = hash.EnumerateFields(now: long.MinValue); at.MoveNext();)
            _fields.Add(at.Field.ToArray());
    }

    public void OnFieldExpiring(int database, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field) =>
        OnFieldChanged(field);

    /// <summary>Starts buffering key-miss events, so that a read that is retried does not publish them twice.</summary>
    public void BeginRead() => _isReading = true;

    /// <summary>Publishes the buffered key-miss events, or discards them if the read will be retried.</summary>
    public void EndRead(bool willRetry)
    {
        _isReading = false;
        if (_misses.Count == 0)
            return;
        if (!willRetry)
        {
            foreach ((int database, byte[] key) in _misses)
                Publish(classes(), database, "keymiss"u8, key);
        }

        _misses.Clear();
    }

    public void OnModified(ReadOnlySpan<byte> key)
    {
    }

    public void OnFlushed()
    {
    }

    private bool PublishesFields()
    {
        EventClass wanted = classes();
        return (wanted & EventClass.SubkeyChannels) != 0 && (wanted & EventClass.Hash) != 0 && channels.HasAudience;
    }

    private void Publish(EventClass enabled, int database, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
        if ((enabled & EventClass.Keyspace) != 0)
            channels.Publish(Channel("__keyspace@"u8, database, key), name);
        if ((enabled & EventClass.Keyevent) != 0)
            channels.Publish(Channel("__keyevent@"u8, database, name), key);
    }

    /// <summary>
    /// Publishes hash field events. Keys and fields may contain any byte, so they are length-prefixed: "3:red,4:blue".
    /// </summary>
    private void PublishFields(
        EventClass enabled, int database, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
        const byte Bar = (byte)'|', NewLine = (byte)'\n';
        List<byte> fields = [];
        foreach (byte[] field in _fields)
        {
            if (fields.Count > 0)
                fields.Add((byte)',');
            fields.AddRange(WithLength(field));
        }

        if ((enabled & EventClass.Subkeyspace) != 0)
            channels.Publish(Channel("__subkeyspace@"u8, database, key), [.. name, Bar, .. fields]);
        if ((enabled & EventClass.Subkeyevent) != 0)
            channels.Publish(Channel("__subkeyevent@"u8, database, name), [.. WithLength(key), Bar, .. fields]);

        // A newline separates key and field in this channel, so a key that contains one would be ambiguous.
        if ((enabled & EventClass.SubkeyspaceItem) != 0 && !key.Contains(NewLine))
        {
            foreach (byte[] field in _fields)
                channels.Publish(Channel("__subkeyspaceitem@"u8, database, [.. key, NewLine, .. field]), name);
        }

        if ((enabled & EventClass.SubkeyspaceEvent) != 0)
            channels.Publish(Channel("__subkeyspaceevent@"u8, database, [.. name, Bar, .. key]), [.. fields]);

        static byte[] WithLength(ReadOnlySpan<byte> text)
        {
            Span<byte> digits = stackalloc byte[Numbers.MaxIntegerLength];
            return [.. digits[..Numbers.FormatInteger(text.Length, digits)], (byte)':', .. text];
        }
    }

    private ReadOnlySpan<byte> Channel(ReadOnlySpan<byte> prefix, int database, ReadOnlySpan<byte> rest)
    {
        int maxLength = prefix.Length + Numbers.MaxIntegerLength + PrefixEnd.Length + rest.Length;
        if (_channel.Length < maxLength)
            _channel = new byte[maxLength];
        prefix.CopyTo(_channel);
        int length = prefix.Length + Numbers.FormatInteger(database, _channel.AsSpan(prefix.Length));
        PrefixEnd.CopyTo(_channel.AsSpan(length));
        length += PrefixEnd.Length;
        rest.CopyTo(_channel.AsSpan(length));
        return _channel.AsSpan(0, length + rest.Length);
    }
}
