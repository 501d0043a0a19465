using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>
/// Handles the result of a state machine's command: copies it for the caller, and serializes it for an idempotent
/// retry, which must get the same result. The command has been applied by then, so a result that cannot be serialized
/// neither fails its first caller nor stops the node.
/// </summary>
/// <param name="serializer">The program's serializer.</param>
/// <param name="owner">The class of the state machine.</param>
/// <param name="logger">Gets warnings.</param>
/// <param name="detachOpaque">Detaches a part of a result that no image can hold, such as a sorted query.</param>
internal sealed class ResultCodec<TResult>(
    IRaftSerializer serializer, Type owner, Func<ILogger> logger, Func<object, Type, object> detachOpaque)
{
    private readonly ValueCodec<TResult> _codec = new(serializer, owner, logger);
    private readonly ConcurrentDictionary<(Type?, string), bool> _reported = new();

    // Stored in place of a result that cannot be serialized, and followed by the reason.
    private static ReadOnlySpan<byte> LostMarker => "\0RFTLOST\u0001"u8;

    // A custom serializer need not support results, so copies are then made with the built-in JSON options.
    private JsonRaftSerializer JsonForCopies =>
        serializer as JsonRaftSerializer ?? new JsonRaftSerializer(BuiltInJson.Fallback);

    // Makes a deep copy by writing an image and reading it back.
    private ImageFormat Copier => field ??= new ImageFormat(
        JsonForCopies.Describe(typeof(TResult), owner, ImagePurpose.Copy), typeof(TResult), logger);

    /// <summary>Returns a result that shares nothing mutable with the state, copying it if necessary.</summary>
    public TResult Detach(TResult result)
    {
        if (!RuntimeHelpers.IsReferenceOrContainsReferences<TResult>() || result is null or string)
            return result;

        try
        {
            return (TResult)Copier.Copy(result, detachOpaque)!;
        }
        catch (Exception exception)
        {
            WarnCannotBe(result, "copied, so it must share nothing mutable with the state", exception);
            return result;
        }
    }

    /// <summary>Serializes a result for snapshots.</summary>
    public byte[] Write(TResult result)
    {
        try
        {
            return _codec.Encode(result);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            WarnCannotBe(result, "stored, so a retry with the same token does not get it", exception);

            // Store the marker and the reason, so that Read throws for a retry.
            return [.. LostMarker, .. Encoding.UTF8.GetBytes(exception.Message)];
        }
    }

    /// <exception cref="LostResultException">The result was not stored, or this build cannot read it.</exception>
    public TResult Read(ReadOnlySpan<byte> bytes)
    {
        if (bytes.StartsWith(LostMarker))
            throw new LostResultException(Encoding.UTF8.GetString(bytes[LostMarker.Length..]));

        try
        {
            return _codec.Decode(bytes.ToArray());
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            throw new LostResultException(exception.Message);
        }
    }

    private void WarnCannotBe(TResult result, string consequence, Exception cause)
    {
        if (_reported.TryAdd((result?.GetType(), consequence), true))
            logger().LogWarning("A result cannot be {Consequence}. {Cause}", consequence, cause.Message);
    }
}
