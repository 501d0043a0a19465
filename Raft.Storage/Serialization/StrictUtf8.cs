using System.Text;

namespace Raft.Storage.Serialization;

/// <summary>
/// UTF-8 that throws an <see cref="ArgumentException"/> for invalid text, instead of substituting a replacement
/// character, which could make two different keys equal.
/// </summary>
internal static class StrictUtf8
{
    public static readonly UTF8Encoding Encoding =
        new(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);
}
