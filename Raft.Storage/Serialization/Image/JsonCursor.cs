using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>Reads JSON tokens from memory, or from a stream of which it buffers only a part.</summary>
internal ref struct JsonCursor
{
    public const int MaxDepth = 4096;

    private const int BufferSize = 64 * 1024;
    private const int NothingKept = -1;

    private static readonly JsonReaderOptions Options = new() { MaxDepth = MaxDepth };

    private readonly Stream? _source;
    private Utf8JsonReader _reader;
    private ReadOnlySpan<byte> _bytes;
    private byte[] _buffer = [];

    // Positions in _bytes: where the reader's input begins, and the start of the value that is being captured.
    private int _start;
    private int _kept = NothingKept; // set only during Capture

    public JsonCursor(ReadOnlySpan<byte> json)
    {
        _bytes = json;
        _reader = new Utf8JsonReader(json, Options);
    }

    public JsonCursor(Stream source)
    {
        _source = source;
        _reader = new Utf8JsonReader([], isFinalBlock: false, new JsonReaderState(Options));
    }

    [System.Diagnostics.CodeAnalysis.UnscopedRef]
    public ref Utf8JsonReader Reader => ref _reader;

    public readonly JsonTokenType Token => _reader.TokenType;

    public JsonTokenType Next()
    {
        while (!_reader.Read())
            Refill();

        return _reader.TokenType;
    }

    public void Expect(JsonTokenType token)
    {
        Next();
        Require(token);
    }

    public readonly void Require(JsonTokenType token)
    {
        if (Token != token)
            throw new FormatException($"The data has a {Token} where the type needs a {token}.");
    }

    /// <summary>If the cursor is at this property, moves to its value.</summary>
    public bool TryEnter(ReadOnlySpan<byte> name)
    {
        if (Token != JsonTokenType.PropertyName || !_reader.ValueTextEquals(name))
            return false;

        Next();
        return true;
    }

    public string GetString() => _reader.GetString() ?? throw new FormatException("The data has null for a string.");

    public byte[] GetBytes() => _reader.GetBytesFromBase64();

    public readonly ReadOnlySpan<byte> GetNumber()
    {
        Require(JsonTokenType.Number);
        return _reader.ValueSpan;
    }

    /// <summary>Moves to the last token of the current value. The bytes are valid until the next move.</summary>
    public ReadOnlySpan<byte> Capture()
    {
        _kept = _start + (int)_reader.TokenStartIndex;
        if (Token is JsonTokenType.StartObject or JsonTokenType.StartArray)
        {
            int depth = _reader.CurrentDepth;
            do
                Next();
            while (_reader.CurrentDepth > depth);
        }

        ReadOnlySpan<byte> value = _bytes[_kept..(_start + (int)_reader.BytesConsumed)];
        _kept = NothingKept;
        return value;
    }

    private void Refill()
    {
        if (_source is null || _reader.IsFinalBlock)
            throw new EndOfStreamException();

        // Drop the bytes that have been read, except those of a value that is being captured. The rest moves to the
        // front of the buffer.
        int consumed = _start + (int)_reader.BytesConsumed;
        int dropped = _kept == NothingKept ? consumed : _kept;
        ReadOnlySpan<byte> rest = _bytes[dropped..];
        if (rest.Length >= _buffer.Length / 2)
            _buffer = new byte[Math.Clamp(2L * _buffer.Length, BufferSize, Array.MaxLength)];

        rest.CopyTo(_buffer);
        Span<byte> free = _buffer.AsSpan(rest.Length);
        int count = _source.ReadAtLeast(free, free.Length, throwOnEndOfStream: false);
        _bytes = _buffer.AsSpan(0, rest.Length + count);
        _start = consumed - dropped;
        _kept = _kept == NothingKept ? NothingKept : 0;
        bool isFinalBlock = count == 0 || count < free.Length;
        _reader = new Utf8JsonReader(_bytes[_start..], isFinalBlock, _reader.CurrentState);
    }
}
