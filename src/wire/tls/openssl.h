/* openssl.h - the functions of OpenSSL that this folder calls, found with dlsym() at run time.
 * The static program (cmake/static.cmake) has them built in.
 *
 * The struct of pointers and the table of names both come from this one list. */
#ifndef VLOCK_WIRE_TLS_OPENSSL_H
#define VLOCK_WIRE_TLS_OPENSSL_H

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include "base/outcome.h"

#define OPENSSL_FUNCTIONS(X)                  \
    X(TLS_client_method)                      \
    X(SSL_CTX_new)                            \
    X(SSL_CTX_free)                           \
    X(SSL_CTX_ctrl)                           \
    X(SSL_CTX_set_verify)                     \
    X(SSL_CTX_load_verify_locations)          \
    X(SSL_CTX_set_default_passwd_cb)          \
    X(SSL_CTX_set_default_passwd_cb_userdata) \
    X(SSL_CTX_use_certificate_chain_file)     \
    X(SSL_CTX_use_PrivateKey_file)            \
    X(SSL_CTX_check_private_key)              \
    X(SSL_CTX_set_cert_verify_callback)       \
    X(SSL_certs_clear)                        \
    X(SSL_set_ex_data)                        \
    X(SSL_get_ex_data)                        \
    X(SSL_get_ex_data_X509_STORE_CTX_idx)     \
    X(SSL_get_SSL_CTX)                        \
    X(SSL_new)                                \
    X(SSL_free)                               \
    X(SSL_ctrl)                               \
    X(SSL_set_fd)                             \
    X(SSL_connect)                            \
    X(SSL_read)                               \
    X(SSL_write)                              \
    X(SSL_pending)                            \
    X(SSL_get_error)                          \
    X(SSL_get_verify_result)                  \
    X(SSL_get0_verified_chain)                \
    X(OPENSSL_sk_num)                         \
    X(OPENSSL_sk_value)                       \
    X(ASN1_STRING_get0_data)                  \
    X(ASN1_STRING_length)                     \
    X(ASN1_TIME_to_tm)                        \
    X(GENERAL_NAMES_free)                     \
    X(X509_NAME_ENTRY_get_data)               \
    X(X509_NAME_get_entry)                    \
    X(X509_NAME_get_index_by_NID)             \
    X(X509_get0_notAfter)                     \
    X(X509_get0_notBefore)                    \
    X(X509_get_ext_d2i)                       \
    X(X509_get_issuer_name)                   \
    X(X509_get_subject_name)                  \
    X(X509_VERIFY_PARAM_set1_host)            \
    X(X509_VERIFY_PARAM_set1_ip_asc)          \
    X(X509_VERIFY_PARAM_set_hostflags)        \
    X(X509_VERIFY_PARAM_set1)                 \
    X(X509_STORE_CTX_new)                     \
    X(X509_STORE_CTX_init)                    \
    X(X509_STORE_CTX_free)                    \
    X(X509_STORE_CTX_get_ex_data)             \
    X(X509_STORE_CTX_get0_cert)               \
    X(X509_STORE_CTX_get0_param)              \
    X(X509_STORE_CTX_get0_store)              \
    X(X509_STORE_CTX_get0_untrusted)          \
    X(X509_STORE_CTX_get1_chain)              \
    X(X509_STORE_CTX_set0_verified_chain)     \
    X(X509_STORE_CTX_get_error)               \
    X(X509_STORE_CTX_set_error)               \
    X(X509_check_host)                        \
    X(X509_check_ip_asc)                      \
    X(X509_verify_cert)                       \
    X(X509_verify_cert_error_string)          \
    X(X509_get_default_cert_dir)              \
    X(X509_get_default_cert_dir_env)          \
    X(X509_get_default_cert_file)             \
    X(X509_get_default_cert_file_env)         \
    X(ERR_clear_error)                        \
    X(ERR_peek_error)                         \
    X(ERR_peek_last_error)                    \
    X(ERR_reason_error_string)                \
    X(OpenSSL_version)

struct openssl {
#define X(function) __typeof__(&function) function;
    OPENSSL_FUNCTIONS(X)
#undef X
};

/* Loads the OpenSSL library that belongs to the headers vlock was built with. Returns FAILED with
 * exit status 71 if it is not installed, or it is too old. */
enum outcome openssl_load(struct openssl *out, struct error *why);

#endif
